# A template for a team, in which docs/guides/quotas.md fills in the name and the guarantee.
apiVersion: v1
kind: Namespace
metadata:
  name: TEAM
  labels:
    apportion.dev/memory-quota: "true"
    apportion.dev/translate-counts: "true" # Otherwise, kube-scheduler keeps retrying refused nvidia.com/gpu pods.
    apportion.dev/allow-claims: "true" # For claimNamespaces: labeled.
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: guarantee, namespace: TEAM}
spec:
  hard: {limits.apportion.dev/gpu-memory: OWNED}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [borrowed]}]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: borrowing, namespace: TEAM}
spec:
  hard: {limits.apportion.dev/gpu-memory: 1280Gi} # The whole cluster. Lower it to leave spare GPUs to other teams.
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [borrowed]}]
---
# All owned pods have one priority, so they cannot evict each other.
apiVersion: v1
kind: ResourceQuota
metadata: {name: other-priorities, namespace: TEAM}
spec:
  hard: {pods: 0}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: Exists}
      - {scopeName: PriorityClass, operator: NotIn, values: [borrowed]} # Add your globalDefault class, if any.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: members, namespace: TEAM}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: Group, name: TEAM}]
