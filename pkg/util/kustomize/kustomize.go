// Package kustomize builds a kustomization from local files, with kustomize's own generators and
// transformers in the order of "kubectl kustomize".
//
// It does not call kustomize's package krusty, except in its tests. That package runs git and fetches
// URLs, and it imports the package "plugin", for which Go's linker binds all C symbols at the start
// of a program. A program that loads NVML later would not start.
//
// The result is for planning, not for applying. It has what decides where pods go as kubectl would
// have it. Objects keep the order of the files, vars are not replaced, and only names of volumes,
// storage classes, priority classes and what "configurations" list follow a change of name.
package kustomize

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/ifc"
	"sigs.k8s.io/kustomize/api/konfig"
	"sigs.k8s.io/kustomize/api/provider"
	"sigs.k8s.io/kustomize/api/resmap"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/yaml"
)

// Build returns the objects of the kustomization in a directory, as YAML. It reads no URL, and runs
// no program or plugin.
func Build(ctx context.Context, dir string) (text []byte, err error) {
	defer func() {
		// The library panics on some malformed objects.
		if r := recover(); r != nil {
			err = fmt.Errorf("kustomize cannot read an object: %v", r)
		}
	}()
	root, err := newDirectory(dir, nil)
	if err != nil {
		return nil, err
	}
	parts := provider.NewDefaultDepProvider()
	b := &builder{factory: resmap.NewFactory(parts.GetResourceFactory()), validator: parts.GetFieldValidator()}
	t := newTarget()
	if err := b.apply(ctx, t, root, ""); err != nil {
		return nil, err
	}
	if b.hasVars && len(t.fields.VarReference) > 0 {
		return nil, unsupported("vars with a varReference of their own")
	}
	if err := b.finish(t, root); err != nil {
		return nil, err
	}
	return t.objects.AsYaml()
}

// unsupported is the error for what only kustomize itself does.
func unsupported(what string) error {
	return fmt.Errorf(`%s cannot be read here: pipe the output of "kubectl kustomize" into "-f -"`, what)
}

// maxKustomizations bounds a build in which each level names the next one several times.
const maxKustomizations = 10_000

// builder holds what all kustomizations of a build share.
type builder struct {
	factory   *resmap.Factory
	validator ifc.Validator
	count     int
	hasVars   bool
}

// target is what a kustomization has gathered so far.
type target struct {
	objects resmap.ResMap
	fields  *fields
}

func newTarget() *target { return &target{objects: resmap.New(), fields: defaultFields()} }

// apply adds what the kustomization of a directory names to a target, and transforms all of that. Kind
// is the one that it must have; empty for any.
func (b *builder) apply(ctx context.Context, t *target, dir *directory, kind string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if b.count++; b.count > maxKustomizations {
		return fmt.Errorf("it includes more than %d kustomizations", maxKustomizations)
	}
	k, err := readKustomization(dir)
	if err != nil {
		return err
	}
	if kind != "" && k.Kind != kind {
		return fmt.Errorf("it is a %s, and is listed as a %s", k.Kind, kind)
	}
	b.hasVars = b.hasVars || len(k.Vars) > 0
	if err := b.addResources(ctx, t, dir, k.Resources); err != nil {
		return err
	}
	for _, path := range k.Configurations {
		if err := t.fields.read(dir, path); err != nil {
			return fmt.Errorf("configuration %s: %w", path, err)
		}
	}
	if err := b.run(ctx, t, dir, generators(k), k.Generators); err != nil {
		return err
	}
	for _, path := range k.Components {
		if err := b.include(ctx, t, dir, path, types.ComponentKind); err != nil {
			return fmt.Errorf("component %s: %w", path, err)
		}
	}
	steps, err := transformers(k, t.fields)
	if err != nil {
		return err
	}
	return b.run(ctx, t, dir, steps, k.Transformers)
}

func (b *builder) include(ctx context.Context, t *target, from *directory, path, kind string) error {
	dir, err := from.enter(path)
	if err != nil {
		return err
	}
	return b.apply(ctx, t, dir, kind)
}

func readKustomization(dir *directory) (*types.Kustomization, error) {
	names := slices.DeleteFunc(konfig.RecognizedKustomizationFileNames(), func(name string) bool { return !dir.hasFile(name) })
	if len(names) != 1 {
		return nil, fmt.Errorf("the directory must have exactly one of %s", strings.Join(konfig.RecognizedKustomizationFileNames(), ", "))
	}
	text, err := dir.Load(names[0])
	if err != nil {
		return nil, err
	}
	k := &types.Kustomization{}
	if err := k.Unmarshal(text); err != nil {
		return nil, err
	}
	k.FixKustomization()
	switch faults := k.EnforceFields(); {
	case len(faults) > 0:
		return nil, errors.New(strings.Join(faults, "; "))
	case len(k.HelmCharts) > 0:
		return nil, unsupported("helmCharts")
	case len(k.Crds) > 0 || len(k.OpenAPI) > 0:
		return nil, unsupported("crds and openapi")
	}
	return k, nil
}

// addResources adds files, and what the kustomizations of directories yield.
func (b *builder) addResources(ctx context.Context, t *target, dir *directory, paths []string) error {
	for _, path := range paths {
		if err := b.addResource(ctx, t, dir, path); err != nil {
			return fmt.Errorf("resource %s: %w", path, err)
		}
	}
	return nil
}

func (b *builder) addResource(ctx context.Context, t *target, dir *directory, path string) error {
	if dir.hasFile(path) {
		objects, err := b.factory.FromFile(dir, path)
		if err != nil {
			return err
		}
		return t.objects.AppendAll(objects)
	}
	base := newTarget()
	if err := b.include(ctx, base, dir, path, types.KustomizationKind); err != nil {
		return err
	}
	return errors.Join(t.objects.AppendAll(base.objects), t.fields.merge(base.fields))
}

// run runs steps, and then those that a kustomization lists as files, directories or text.
func (b *builder) run(ctx context.Context, t *target, dir *directory, steps []step, listed []string) error {
	configs := newTarget()
	var paths []string
	for _, entry := range listed {
		if inline, err := b.factory.NewResMapFromBytes([]byte(entry)); err != nil {
			paths = append(paths, entry)
		} else if err := configs.objects.AppendAll(inline); err != nil {
			return err
		}
	}
	if err := b.addResources(ctx, configs, dir, paths); err != nil {
		return err
	}
	for _, config := range configs.objects.Resources() {
		if config.GetApiVersion() != konfig.BuiltinPluginApiVersion {
			return unsupported("plugin " + config.GetKind())
		}
		steps = append(steps, step{config.GetKind(), config})
	}
	for _, s := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := b.runStep(t, dir, s); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) runStep(t *target, dir *directory, s step) error {
	config, err := yaml.Marshal(s.config)
	if err != nil {
		return fmt.Errorf("%s: %w", s.kind, err)
	}
	plugins := newPlugins(s.kind)
	if plugins == nil {
		return unsupported("plugin " + s.kind)
	}
	for _, plugin := range plugins {
		err := plugin.Config(resmap.NewPluginHelpers(dir, b.validator, b.factory, types.DisabledPluginConfig()), config)
		if err == nil {
			err = runPlugin(plugin, t.objects)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.kind, err)
		}
	}
	t.objects.DropEmpties()
	return nil
}

func runPlugin(plugin resmap.Configurable, objects resmap.ResMap) error {
	switch plugin := plugin.(type) {
	case resmap.Transformer:
		return plugin.Transform(objects)
	case resmap.Generator:
		generated, err := plugin.Generate()
		if err != nil {
			return err
		}
		return objects.AbsorbAll(generated)
	}
	return nil
}

// finish does what only the outermost kustomization does.
func (b *builder) finish(t *target, dir *directory) error {
	if err := b.runStep(t, dir, step{kind: "HashTransformer"}); err != nil {
		return err
	}
	if err := t.fields.followNames(t.objects); err != nil {
		return err
	}
	for _, object := range t.objects.Resources() {
		if local, found := object.GetAnnotations()[konfig.IgnoredByKustomizeAnnotation]; found && local != "false" {
			if err := t.objects.Remove(object.CurId()); err != nil {
				return err
			}
		}
	}
	t.objects.RemoveBuildAnnotations()
	return nil
}
