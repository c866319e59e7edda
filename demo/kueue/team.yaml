# A template for a team, in which docs/guides/schedulers.md fills in the name, the guarantee and both pools.
apiVersion: v1
kind: Namespace
metadata:
  name: TEAM
  labels:
    apportion.dev/translate-counts: "true"
    apportion.dev/allow-claims: "true" # For claimNamespaces: labeled.
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: TEAM}
spec:
  cohortName: teams
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: TEAM}}
  fairSharing: {weight: "1"} # The team's part of the spare GPUs.
  preemption: {reclaimWithinCohort: Any, withinClusterQueue: LowerPriority}
  flavorFungibility: {whenCanBorrow: TryNextFlavor, whenCanPreempt: TryNextFlavor, preference: PreemptionOverBorrowing}
  resourceGroups:
    - coveredResources: [apportion.dev/gpu-memory]
      flavors:
        - {name: HOME, resources: [{name: apportion.dev/gpu-memory, nominalQuota: OWNED}]}
        - {name: AWAY, resources: [{name: apportion.dev/gpu-memory, nominalQuota: 0}]}
---
# A queue of this name takes the pods that name none.
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata: {name: default, namespace: TEAM}
spec: {clusterQueue: TEAM}
