package workloads

import (
	"cmp"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// index finds objects, and who made what.
type index struct {
	decode func([]byte, any) error
	// kinds are the rows of the table that there are objects of, and order their keys.
	kinds  map[schema.GroupKind]kind
	order  []schema.GroupKind
	byKind map[schema.GroupKind][]*Object
	byName map[objectName][]*Object
	// used are templates that a workload refers to, and replaced are workloads that one scales down.
	used, replaced map[*Object]bool
}

type objectName struct{ kind, namespace, name string }

// maxOwners is more than the longest chain of owners, which ends a circular one.
const maxOwners = 8

func newIndex(in *Input) *index {
	x := &index{
		decode: in.Decode, kinds: map[schema.GroupKind]kind{}, byKind: map[schema.GroupKind][]*Object{}, byName: map[objectName][]*Object{},
		used: map[*Object]bool{}, replaced: map[*Object]bool{},
	}
	for _, o := range in.Objects {
		gk, name := o.groupKind(), objectName{o.Kind, o.Namespace, o.Name}
		x.byKind[gk], x.byName[name] = append(x.byKind[gk], o), append(x.byName[name], o)
		if k, known := kinds[gk]; known {
			x.kinds[gk] = k
		}
	}
	for _, d := range in.Described {
		x.kinds[d.GroupKind()] = kind{pods: d.pods}
	}
	// Kinds that others delegate to come first, as they are closer to pods.
	x.order = slices.SortedFunc(maps.Keys(x.kinds), func(a, b schema.GroupKind) int {
		switch first, second := x.kinds[a].delegates, x.kinds[b].delegates; {
		case first == second:
			return cmp.Compare(a.String(), b.String())
		case second:
			return -1
		}
		return 1
	})
	return x
}

func (x *index) kindOf(o *Object) kind { return x.kinds[o.groupKind()] }

func (x *index) find(gk schema.GroupKind, namespace, name string) *Object {
	for _, o := range x.byName[objectName{gk.Kind, namespace, name}] {
		if o.groupKind() == gk {
			return o
		}
	}
	return nil
}

func (x *index) inAnyNamespace(gk schema.GroupKind, name string) *Object {
	for _, o := range x.byKind[gk] {
		if o.Name == name {
			return o
		}
	}
	return nil
}

// owners are an object's controller, that one's controller and so on, as far as they are known.
func (x *index) owners(object metav1.Object) (owners []*Object) {
	for range maxOwners {
		owner := x.owner(object)
		if owner == nil {
			break
		}
		owners, object = append(owners, owner), owner
	}
	return owners
}

func (x *index) owner(object metav1.Object) *Object {
	ref := metav1.GetControllerOfNoCopy(object)
	if ref == nil {
		return nil
	}
	namespace := object.GetNamespace()
	if named := x.byName[objectName{ref.Kind, namespace, ref.Name}]; len(named) > 0 {
		return cmp.Or(x.find(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind).GroupKind(), namespace, ref.Name), named[0])
	}
	for _, gk := range x.order {
		names := []string{object.GetLabels()[x.kinds[gk].nameLabel]}
		for _, child := range x.kinds[gk].children {
			if child.kind != ref.Kind {
				continue
			}
			if at := child.suffix.FindStringIndex(ref.Name); at != nil {
				names = append(names, ref.Name[:at[0]])
			}
		}
		for _, name := range names {
			if owner := x.find(gk, namespace, name); owner != nil && metav1.Object(owner) != object {
				return owner
			}
		}
	}
	return nil
}

// maker is the workload that answers for a pod with these owners: the outermost that does not
// delegate, or else the innermost. It is nil if none is a workload.
func (x *index) maker(owners []*Object) (maker *Object) {
	for _, o := range owners {
		if k := x.kindOf(o); k.pods != nil && (maker == nil || !k.delegates) {
			maker = o
		}
	}
	return maker
}
