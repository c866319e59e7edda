package ptx

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

var (
	comment = regexp.MustCompile(`//.*`)
	module  = regexp.MustCompile(`^\s*\.version 6\.0\s+\.target sm_50\s+\.address_size 64\s+` +
		`\.visible \.entry (\w+)\(([^)]*)\)\s*\{([^}]*;)?\s*ret;\s*\}\s*$`)
	parameterDeclaration = regexp.MustCompile(`^\s*\.param \.u(32|64) (\w+)\s*$`)
	registerDeclaration  = regexp.MustCompile(`^\.reg \.b(32|64) (%[a-z]+)<([0-9]{1,3})>$`)
	widths               = map[string]int{"32": 32, "64": 64}
)

// named is a register or a parameter.
type named struct {
	kind
	place int
}

type parser struct {
	Kernel
	names map[string]named
}

// Parse parses a module with one kernel.
func Parse(text string) (*Kernel, error) {
	parts := module.FindStringSubmatch(comment.ReplaceAllString(text, ""))
	if parts == nil {
		return nil, errors.New("the module is not one kernel that ends with ret, in PTX 6.0 for sm_50 with addresses of 64 bits")
	}
	p := parser{Name: parts[1], names: map[string]named{}}
	for _, name := range []string{threadInBlock: "%tid.x", blockSize: "%ntid.x", blockInGrid: "%ctaid.x"} {
		p.declare(name, kind{special, 32})
	}
	for declaration := range strings.SplitSeq(parts[2], ",") {
		match := parameterDeclaration.FindStringSubmatch(declaration)
		if match == nil {
			return nil, fmt.Errorf("parameter %q: valid types are .u32 and .u64", strings.TrimSpace(declaration))
		}
		p.declare(match[2], kind{parameter, widths[match[1]]})
		p.ParameterBits = append(p.ParameterBits, widths[match[1]])
	}
	statements := strings.Split(parts[3], ";")
	for _, statement := range statements[:len(statements)-1] {
		statement = strings.Join(strings.Fields(statement), " ")
		if err := p.statement(statement); err != nil {
			return nil, fmt.Errorf("%q: %w", statement, err)
		}
	}
	return &p.Kernel, nil
}

// add gives a value a place.
func (p *parser) add(value uint64) int {
	p.values = append(p.values, value)
	return len(p.values) - 1
}

func (p *parser) declare(name string, k kind) { p.names[name] = named{k, p.add(0)} }

func (p *parser) statement(text string) error {
	if match := registerDeclaration.FindStringSubmatch(text); match != nil {
		count, err := strconv.Atoi(match[3])
		for i := range count {
			p.declare(match[2]+strconv.Itoa(i), kind{register, widths[match[1]]})
		}
		return err
	}
	name, rest, _ := strings.Cut(text, " ")
	op, known := operations[name]
	if !known {
		return errors.New("a fake GPU does not have this instruction")
	}
	operands := strings.Split(rest, ",")
	if len(operands) != len(op.operands) {
		return fmt.Errorf("the instruction takes %d operands", len(op.operands))
	}
	next := instruction{compute: op.compute}
	for i, operand := range operands {
		var ok bool
		if next.operands[i], ok = p.operand(strings.TrimSpace(operand), op.operands[i]); !ok {
			return fmt.Errorf("operand %d is not declared, or is of the wrong kind or width", i+1)
		}
	}
	p.code = append(p.code, next)
	return nil
}

// operand finds the place of an operand of a kind.
func (p *parser) operand(text string, want kind) (place int, ok bool) {
	switch want.role {
	case parameter, address:
		inner, opened := strings.CutPrefix(text, "[")
		inner, closed := strings.CutSuffix(inner, "]")
		if want.role == address {
			want.role = register
		}
		n := p.names[inner]
		return n.place, opened && closed && n.kind == want
	case source, special:
		// PTX writes integers as Go does, octal ones too.
		if constant, err := strconv.ParseUint(text, 0, want.bits); err == nil {
			return p.add(constant), true
		}
	}
	n := p.names[text]
	return n.place, n.bits == want.bits && (n.role == register || n.role == special && want.role == special)
}
