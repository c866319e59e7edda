# k0s. Device plugins still register below /var/lib/kubelet, so fence.devicePluginsDir stays.
kubeletRootDir: /var/lib/k0s/kubelet
