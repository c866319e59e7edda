# MicroK8s.
kubeletRootDir: /var/snap/microk8s/common/var/lib/kubelet
