# Prices are made up.
instanceTypes:
- name: g6.4xlarge
  allocatable: {cpu: "15", memory: 58Gi, pods: "110"}
  offerings:
  - {zone: zone-a, capacityType: spot, price: 0.6}
  - {zone: zone-b, capacityType: on-demand, price: 1.3}
- name: g6.12xlarge
  allocatable: {cpu: "47", memory: 182Gi, pods: "110"}
  offerings:
  - {zone: zone-a, capacityType: on-demand, price: 4.6}
  - {zone: zone-b, capacityType: on-demand, price: 4.6}
- name: p5.4xlarge
  allocatable: {cpu: "15", memory: 240Gi, pods: "110"}
  offerings:
  - {zone: zone-a, capacityType: on-demand, price: 6.9}
  - {zone: zone-b, capacityType: on-demand, price: 6.9}
- name: p5.48xlarge
  allocatable: {cpu: "191", memory: 1990Gi, pods: "110"}
  offerings:
  - {zone: zone-b, capacityType: on-demand, price: 55}
- name: p6e-gb200.36xlarge
  allocatable: {cpu: "143", memory: 900Gi, pods: "110"}
  offerings:
  - {zone: zone-b, capacityType: on-demand, price: 200}
