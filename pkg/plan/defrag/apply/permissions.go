package apply

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/util/permission"
)

// What a run needs in the whole cluster, and in the namespace of each pod that it moves.
var (
	inCluster = []permission.Rule{
		{Resource: "nodes", Verbs: []string{"get", "patch", "watch"}},
		{Resource: "pods", Verbs: []string{"watch"}},
		{Group: "policy", Resource: "poddisruptionbudgets", Verbs: []string{"list", "watch"}},
		{Group: "resource.k8s.io", Resource: "resourceclaims", Verbs: []string{"watch"}},
		{Group: "resource.k8s.io", Resource: "resourceslices", Verbs: []string{"watch"}},
	}
	inNamespace = []permission.Rule{
		{Resource: "pods/eviction", Verbs: []string{"create"}},
		{Resource: "events", Verbs: []string{"create"}},
	}
)

// checkPermissions returns one error that names all that is missing.
func checkPermissions(ctx context.Context, client kubernetes.Interface, plan *defrag.Plan) error {
	missing, err := permission.Missing(ctx, client, "", inCluster)
	if err != nil {
		return err
	}
	namespaces := sets.New[string]()
	for _, step := range plan.Steps {
		for _, m := range step.Moves {
			namespaces.Insert(m.Namespace)
		}
	}
	for _, namespace := range sets.List(namespaces) {
		here, err := permission.Missing(ctx, client, namespace, inNamespace)
		if err != nil {
			return err
		}
		for _, what := range here {
			missing = append(missing, what+" in namespace "+namespace)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("nothing was moved, as you may not %s: ask for these permissions", strings.Join(missing, ", "))
	}
	return nil
}
