# An administrator can bind this for the members of teams. It has no Nodes, whose annotations and
# status would reveal other teams' pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
{{ include "apportion.clusterMetadataOf" (list . "device-reader") }}
rules:
  - {apiGroups: [resource.k8s.io], resources: [resourceslices, deviceclasses], verbs: [get, list, watch]}
