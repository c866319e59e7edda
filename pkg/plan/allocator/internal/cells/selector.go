package cells

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// NewNodeName is the name of the nodes that stand for regions. No node can have it, so
// matchFields with the name of a node do not match (nodeaffinity skips matchFields for a
// node without a name).
const NewNodeName = "(new node)"

// Selector is a parsed node selector. Selectors of equal content from one [Interner] are
// the same pointer.
type Selector struct {
	spec    *corev1.NodeSelector
	matcher *nodeaffinity.NodeSelector
	// terms are the terms as they apply to a node whose name is unknown: terms that require a
	// specific name are dropped, and so are requirements that forbid specific names.
	terms []term
}

// term is a conjunction; an empty one is always true.
type term []*requirement

// Matches says whether the labels and the name of a node match.
func (s *Selector) Matches(node *corev1.Node) bool {
	return s.matcher.Match(node)
}

// String writes the selector's terms the way that kubectl describe does.
func (s *Selector) String() string {
	terms := make([]string, len(s.spec.NodeSelectorTerms))
	for i, t := range s.spec.NodeSelectorTerms {
		terms[i] = Format(slices.Concat(t.MatchExpressions, t.MatchFields))
	}
	return strings.Join(terms, " or ")
}

// Format writes requirements the way that kubectl describe does.
func Format(requirements []corev1.NodeSelectorRequirement) string {
	words := make([]string, len(requirements))
	for i, r := range requirements {
		words[i] = r.Key + " " + strings.ToLower(string(r.Operator))
		if r.Operator == corev1.NodeSelectorOpDoesNotExist {
			words[i] = r.Key + " does not exist"
		}
		if len(r.Values) > 0 {
			words[i] += " [" + strings.Join(r.Values, ", ") + "]"
		}
	}
	return strings.Join(words, " and ")
}

// requirement is one expression of a selector.
type requirement struct {
	spec corev1.NodeSelectorRequirement
	// in is set for In, the one operator with long lists.
	in      sets.Set[string]
	matcher *nodeaffinity.NodeSelector
}

// allows says whether the label may have the value, or be absent.
func (r *requirement) allows(p point) bool {
	if r.in != nil {
		return p.kind != absent && r.in.Has(p.text)
	}
	node := corev1.Node{}
	if p.kind != absent {
		node.ObjectMeta = metav1.ObjectMeta{Labels: map[string]string{r.spec.Key: p.text}}
	}
	return r.matcher.Match(&node)
}

func (r *requirement) String() string {
	return Format([]corev1.NodeSelectorRequirement{r.spec})
}

// Interner parses selectors and labels, each content once. It is safe for concurrent use.
type Interner struct {
	mutex        sync.RWMutex
	selectors    map[string]*Selector
	requirements map[string]*requirement
	values       map[string]*Values
}

// NewInterner returns an empty Interner.
func NewInterner() *Interner {
	return &Interner{
		selectors:    make(map[string]*Selector),
		requirements: make(map[string]*requirement),
		values:       make(map[string]*Values),
	}
}

// Selector parses a selector. Errors are nodeaffinity's: an operator, key or value that
// the API would not accept.
func (n *Interner) Selector(spec *corev1.NodeSelector) (*Selector, error) {
	buffer := make([]byte, 0, 256) // on the stack, as many slices have few selectors
	content := slices.Grow(buffer, spec.Size())[:spec.Size()]
	if _, err := spec.MarshalToSizedBuffer(content); err != nil {
		return nil, err
	}
	n.mutex.RLock()
	s, ok := n.selectors[string(content)]
	n.mutex.RUnlock()
	if ok {
		return s, nil
	}
	matcher, err := nodeaffinity.NewNodeSelector(spec)
	if err != nil {
		return nil, err
	}
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if s, ok := n.selectors[string(content)]; ok {
		return s, nil
	}
	s = &Selector{spec: spec.DeepCopy(), matcher: matcher}
	for i := range spec.NodeSelectorTerms {
		t, ok, err := n.term(&spec.NodeSelectorTerms[i])
		if err != nil {
			return nil, err
		}
		if ok {
			s.terms = append(s.terms, t)
		}
	}
	n.selectors[string(content)] = s
	return s, nil
}

// term parses a term. It returns false if no new node can match it.
func (n *Interner) term(spec *corev1.NodeSelectorTerm) (term, bool, error) {
	if len(spec.MatchExpressions) == 0 && len(spec.MatchFields) == 0 {
		return nil, false, nil
	}
	for _, field := range spec.MatchFields {
		if field.Operator == corev1.NodeSelectorOpIn {
			return nil, false, nil
		}
	}
	t := make(term, 0, len(spec.MatchExpressions))
	for _, expression := range spec.MatchExpressions {
		r, err := n.requirement(expression)
		if err != nil {
			return nil, false, err
		}
		if !slices.Contains(t, r) {
			t = append(t, r)
		}
	}
	return t, true, nil
}

func (n *Interner) requirement(spec corev1.NodeSelectorRequirement) (*requirement, error) {
	content, err := spec.Marshal()
	if err != nil {
		return nil, err
	}
	if r, ok := n.requirements[string(content)]; ok {
		return r, nil
	}
	matcher, err := nodeaffinity.NewNodeSelector(&corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{
		{MatchExpressions: []corev1.NodeSelectorRequirement{spec}},
	}})
	if err != nil {
		return nil, err
	}
	r := &requirement{spec: *spec.DeepCopy(), matcher: matcher}
	if spec.Operator == corev1.NodeSelectorOpIn {
		r.in = sets.New(spec.Values...)
	}
	n.requirements[string(content)] = r
	return r, nil
}

// Labels are the labels that the nodes of an instance type will have, by key.
type Labels map[string]*Values

// Values are the possible values of one label, sorted. No values means that there will be no
// such label. Values of equal content from one Interner are the same pointer.
type Values struct {
	texts []string
}

// Labels interns labels and their possible values.
func (n *Interner) Labels(labels map[string][]string) Labels {
	l := make(Labels, len(labels))
	for key, values := range labels {
		texts := slices.Clone(values)
		slices.Sort(texts)
		l[key] = n.intern(slices.Compact(texts))
	}
	return l
}

func (n *Interner) intern(texts []string) *Values {
	content := strconv.Itoa(len(texts)) + "\x00" + strings.Join(texts, "\x00")
	n.mutex.Lock()
	defer n.mutex.Unlock()
	if v, ok := n.values[content]; ok {
		return v
	}
	v := &Values{texts: texts}
	n.values[content] = v
	return v
}
