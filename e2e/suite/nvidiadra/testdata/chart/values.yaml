resources: {gpus: {enabled: true}}
kubeletPlugin: {nodeSelector: {}}
