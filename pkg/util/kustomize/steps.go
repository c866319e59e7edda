package kustomize

import (
	"fmt"

	//lint:ignore SA1019 No other package has them but krusty, which cannot be linked.
	"sigs.k8s.io/kustomize/api/builtins"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
)

// step is one of kustomize's generators or transformers, with what it reads as its YAML.
type step struct {
	kind   string
	config any
}

// newPlugins returns the code of a kind of step; nil for one that is not built in, or runs a program.
func newPlugins(kind string) []resmap.Configurable {
	return map[string][]resmap.Configurable{
		"AnnotationsTransformer":         {builtins.NewAnnotationsTransformerPlugin()},
		"ConfigMapGenerator":             {builtins.NewConfigMapGeneratorPlugin()},
		"HashTransformer":                {builtins.NewHashTransformerPlugin()},
		"ImageTagTransformer":            {builtins.NewImageTagTransformerPlugin()},
		"LabelTransformer":               {builtins.NewLabelTransformerPlugin()},
		"NamespaceTransformer":           {builtins.NewNamespaceTransformerPlugin()},
		"PatchJson6902Transformer":       {builtins.NewPatchJson6902TransformerPlugin()},
		"PatchStrategicMergeTransformer": {builtins.NewPatchStrategicMergeTransformerPlugin()},
		"PatchTransformer":               {builtins.NewPatchTransformerPlugin()},
		"PrefixSuffixTransformer":        {builtins.NewPrefixTransformerPlugin(), builtins.NewSuffixTransformerPlugin()},
		"PrefixTransformer":              {builtins.NewPrefixTransformerPlugin()},
		"ReplacementTransformer":         {builtins.NewReplacementTransformerPlugin()},
		"ReplicaCountTransformer":        {builtins.NewReplicaCountTransformerPlugin()},
		"SecretGenerator":                {builtins.NewSecretGeneratorPlugin()},
		"SuffixTransformer":              {builtins.NewSuffixTransformerPlugin()},
		"ValueAddTransformer":            {builtins.NewValueAddTransformerPlugin()},
	}[kind]
}

// generators are the steps that a kustomization's own fields ask for before its components.
func generators(k *types.Kustomization) (steps []step) {
	for _, args := range k.ConfigMapGenerator {
		args.Options = types.MergeGlobalOptionsIntoLocal(args.Options, k.GeneratorOptions)
		steps = append(steps, step{"ConfigMapGenerator", args})
	}
	for _, args := range k.SecretGenerator {
		args.Options = types.MergeGlobalOptionsIntoLocal(args.Options, k.GeneratorOptions)
		steps = append(steps, step{"SecretGenerator", args})
	}
	return steps
}

// transformers are the steps that they ask for after its components, in kustomize's order.
func transformers(k *types.Kustomization, f *fields) (steps []step, err error) {
	addIf := func(wanted bool, kind string, config any) {
		if wanted {
			steps = append(steps, step{kind, config})
		}
	}
	addIf(len(k.PatchesStrategicMerge) > 0, "PatchStrategicMergeTransformer", builtins.PatchStrategicMergeTransformerPlugin{Paths: k.PatchesStrategicMerge})
	for _, patch := range k.Patches {
		steps = append(steps, step{"PatchTransformer", patch})
	}
	addIf(k.Namespace != "", "NamespaceTransformer", builtins.NamespaceTransformerPlugin{ObjectMeta: types.ObjectMeta{Namespace: k.Namespace}, FieldSpecs: f.Namespace})
	addIf(k.NamePrefix != "", "PrefixTransformer", builtins.PrefixTransformerPlugin{Prefix: k.NamePrefix, FieldSpecs: f.NamePrefix})
	addIf(k.NameSuffix != "", "SuffixTransformer", builtins.SuffixTransformerPlugin{Suffix: k.NameSuffix, FieldSpecs: f.NameSuffix})
	for _, label := range k.Labels {
		specs, err := f.forLabel(label)
		if err != nil {
			return nil, fmt.Errorf("labels: %w", err)
		}
		steps = append(steps, step{"LabelTransformer", builtins.LabelTransformerPlugin{Labels: label.Pairs, FieldSpecs: specs}})
	}
	addIf(len(k.CommonLabels) > 0, "LabelTransformer", builtins.LabelTransformerPlugin{Labels: k.CommonLabels, FieldSpecs: f.CommonLabels})
	addIf(len(k.CommonAnnotations) > 0, "AnnotationsTransformer", builtins.AnnotationsTransformerPlugin{Annotations: k.CommonAnnotations, FieldSpecs: f.CommonAnnotations})
	for _, patch := range k.PatchesJson6902 {
		steps = append(steps, step{"PatchJson6902Transformer", builtins.PatchJson6902TransformerPlugin{Target: patch.Target, Path: patch.Path, JsonOp: patch.Patch}})
	}
	for _, replica := range k.Replicas {
		steps = append(steps, step{"ReplicaCountTransformer", builtins.ReplicaCountTransformerPlugin{Replica: replica, FieldSpecs: f.Replicas}})
	}
	for _, image := range k.Images {
		steps = append(steps, step{"ImageTagTransformer", builtins.ImageTagTransformerPlugin{ImageTag: image, FieldSpecs: f.Images}})
	}
	addIf(len(k.Replacements) > 0, "ReplacementTransformer", builtins.ReplacementTransformerPlugin{ReplacementList: k.Replacements})
	return steps, nil
}
