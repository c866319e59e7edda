# Stands for a node image: it installs a fake driver in the layout that the node is named after.
apiVersion: v1
kind: Pod
metadata: {name: machine-$NODE, namespace: kube-system}
spec:
  nodeName: $NODE
  restartPolicy: Never
  serviceAccountName: machines
  containers:
    - name: create
      image: apportion.dev/apportion:dev
      imagePullPolicy: Never
      command: [/usr/bin/apportion, fake, create, --machine=/var/lib/apportion/fake, --node-name=$NODE, --layout=$NODE, "--gpus=t4:2"]
      securityContext: {runAsUser: 0, capabilities: {add: [MKNOD]}}
      volumeMounts: [{name: machine, mountPath: /var/lib/apportion/fake}]
  volumes:
    - name: machine
      hostPath: {path: /var/lib/apportion/fake, type: DirectoryOrCreate}
