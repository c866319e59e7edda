package ledger

import (
	"maps"
	"path"
	"slices"

	"github.com/google/cel-go/common"
	"github.com/google/cel-go/common/ast"
	"github.com/google/cel-go/common/operators"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/parser"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// identity are the attributes that tell one GPU from all others.
var identity = []resourceapi.QualifiedName{devicemodel.AttributeUUID, devicemodel.AttributeParentUUID, deviceattribute.StandardDeviceAttributePCIBusID}

// readsIdentity says whether a selector may depend on one of them. It errs towards true, which only
// costs time: the selector is then evaluated on each device, and not once for all that are alike.
func readsIdentity(expression string) bool {
	// Without macros, has(), exists() and cel.bind() are plain calls.
	p, err := parser.NewParser(parser.EnableOptionalSyntax(true))
	if err != nil {
		return true
	}
	parsed, issues := p.Parse(common.NewTextSource(expression))
	return len(issues.GetErrors()) > 0 || reach(parsed.Expr(), map[string]level{"device": atDevice}) != clean
}

// level says how far an expression is on the way to an attribute: device.attributes[domain].name.
type level int

const (
	// clean is for a value that does not depend on a device's identity, and leaked for one that may.
	clean level = iota
	atDevice
	atAttributes
	atDomain
	leaked
)

// rooted is the name that means the device whatever variables are bound.
var rooted = map[string]level{".device": atDevice}

// reach follows a parsed expression, in which variables have some levels.
func reach(e ast.Expr, variables map[string]level) level {
	var parts []ast.Expr
	switch e.Kind() {
	case ast.LiteralKind:
	case ast.IdentKind:
		return max(variables[e.AsIdent()], rooted[e.AsIdent()])
	case ast.SelectKind:
		return reach(e.AsSelect().Operand(), variables).step(e.AsSelect().FieldName())
	case ast.ListKind:
		parts = e.AsList().Elements()
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			parts = append(parts, entry.AsMapEntry().Key(), entry.AsMapEntry().Value())
		}
	case ast.CallKind:
		call := e.AsCall()
		parts = call.Args()
		if container, key, is := lookup(call); is {
			return reach(container, variables).step(key)
		}
		if call.FunctionName() == "bind" && len(parts) == 3 {
			inner := maps.Clone(variables)
			inner[parts[0].AsIdent()] = reach(parts[1], variables)
			return reach(parts[2], inner)
		}
		if call.IsMemberFunction() {
			parts = append(slices.Clip(parts), call.Target())
		}
	default:
		return leaked
	}
	// Anything else that gets hold of a map of attributes may read all of them.
	if slices.ContainsFunc(parts, func(part ast.Expr) bool { return reach(part, variables) != clean }) {
		return leaked
	}
	return clean
}

// lookup recognizes x["key"], x[?"key"], x.?key and "key" in x. The last yields no part of x, but to treat
// it as if it did is safe.
func lookup(call ast.CallExpr) (container ast.Expr, key string, is bool) {
	args := call.Args()
	switch call.FunctionName() {
	case operators.Index, operators.OptIndex, operators.OptSelect:
	case operators.In:
		args = []ast.Expr{args[1], args[0]}
	default:
		return nil, "", false
	}
	literal, is := args[1].AsLiteral().(types.String)
	return args[0], string(literal), is
}

// step is the level of a field.
func (l level) step(field string) level {
	isIdentity := func(name resourceapi.QualifiedName) bool { return path.Base(string(name)) == field }
	switch {
	case l == atDevice && field == "attributes":
		return atAttributes
	case l == atAttributes:
		return atDomain
	case l == atDomain && slices.ContainsFunc(identity, isIdentity), l == leaked:
		return leaked
	}
	return clean
}
