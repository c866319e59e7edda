# The borrowers' priority class, and the policies with which borrowed GPUs can always be taken back.
# They apply in the namespaces that have the label apportion.dev/memory-quota=true. docs/guides/quotas.md
# explains them.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: borrowed}
value: -10
preemptionPolicy: Never
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: borrowers-can-be-evicted}
spec:
  failurePolicy: Fail
  matchConstraints:
    namespaceSelector: {matchLabels: {apportion.dev/memory-quota: "true"}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
  matchConditions:
    - {name: is-a-borrower, expression: 'object.spec.?priorityClassName.orValue("") == "borrowed"'}
  variables:
    # A borrower that is older than this policy can still be changed, and can end.
    - {name: isUpdate, expression: request.operation == "UPDATE"}
  validations:
    - expression: variables.isUpdate || object.spec.terminationGracePeriodSeconds <= 300
      message: a borrower must end within five minutes. Lower its terminationGracePeriodSeconds to 300 or less
    - expression: >-
        object.spec.?tolerations.orValue([]).all(t,
        !(t.?key.orValue("") in ["", "apportion.dev/preempting"] && t.?effect.orValue("") in ["", "NoSchedule"]) ||
        (variables.isUpdate && t in oldObject.spec.?tolerations.orValue([])))
      message: >-
        a borrower must not tolerate the taint apportion.dev/preempting.
        Give each toleration the key of a taint that it needs, such as nvidia.com/gpu
    - expression: variables.isUpdate || !object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == "DaemonSet")
      message: the pods of a DaemonSet cannot borrow, because they are never evicted. Use a Deployment, or remove priorityClassName
    - expression: variables.isUpdate || !has(dyn(object.spec).schedulingGroup)
      message: the pods of a PodGroup cannot borrow, because they are never evicted. Remove schedulingGroup or priorityClassName
    # Add the names in the chart value schedulerNames, if you set it.
    - expression: variables.isUpdate || object.spec.schedulerName in ["default-scheduler", "gke.io/optimize-utilization-scheduler"]
      message: the pods of another scheduler cannot borrow, because they are never evicted. Remove schedulerName or priorityClassName
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: borrowers-can-be-evicted}
spec: {policyName: borrowers-can-be-evicted, validationActions: [Deny]}
---
# A budget selects pods by their labels, so borrowers get a label, and each budget leaves that label out.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: borrowers-have-a-label}
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    namespaceSelector: {matchLabels: {apportion.dev/memory-quota: "true"}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}]
  matchConditions:
    - {name: is-a-borrower, expression: 'object.spec.?priorityClassName.orValue("") == "borrowed"'}
    # Apportion's own updates of an older borrower may change no label.
    - name: is-new-or-had-the-label
      expression: request.operation == "CREATE" || oldObject.metadata.?labels[?"apportion.dev/borrowed"].hasValue()
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: 'Object{metadata: Object.metadata{labels: {"apportion.dev/borrowed": "true"}}}'
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: borrowers-have-a-label}
spec: {policyName: borrowers-have-a-label}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: budgets-leave-out-borrowers}
spec:
  failurePolicy: Fail
  reinvocationPolicy: IfNeeded
  matchConstraints:
    namespaceSelector: {matchLabels: {apportion.dev/memory-quota: "true"}}
    resourceRules: [{apiGroups: [policy], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [poddisruptionbudgets]}]
  matchConditions:
    # A budget without a selector selects no pod.
    - name: may-select-borrowers
      expression: >-
        has(object.spec.selector) && !object.spec.selector.?matchExpressions.orValue([]).exists(e,
        e.key == "apportion.dev/borrowed" && e.operator == "DoesNotExist")
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          (has(object.spec.selector.matchExpressions) ? [] : [JSONPatch{op: "add", path: "/spec/selector/matchExpressions", value: []}]) +
          [JSONPatch{op: "add", path: "/spec/selector/matchExpressions/-", value: {"key": "apportion.dev/borrowed", "operator": "DoesNotExist"}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: budgets-leave-out-borrowers}
spec: {policyName: budgets-leave-out-borrowers}
