package ptx

import (
	"errors"
	"maps"
	"strings"
	"testing"
)

const header = ".version 6.0\n.target sm_50\n.address_size 64\n"

// kernelWith has the output's address in %rd0 and the input in %r0, and stores %r1 at %rd0.
func kernelWith(body string) string {
	return header + `.visible .entry test(.param .u64 out, .param .u32 in) {
		.reg .b32 %r<3>; .reg .b64 %rd<2>; // a comment; with a semicolon
		ld.param.u64 %rd0, [out]; ld.param.u32 %r0, [in];` + body + `st.global.u32 [%rd0], %r1; ret; }`
}

func TestInstructions(t *testing.T) {
	for _, test := range []struct {
		body            string
		blocks, threads uint32
		want            map[uint64]uint32
	}{
		{"mov.u32 %r1, 010;", 1, 1, map[uint64]uint32{1000: 8}},
		{"xor.b32 %r1, %r0, 0xff;", 1, 1, map[uint64]uint32{1000: 0x800000fc}},
		{"mul.lo.u32 %r1, %r0, 2;", 1, 1, map[uint64]uint32{1000: 6}},
		{"mad.lo.u32 %r1, %r0, 3, 0x80000000;", 1, 1, map[uint64]uint32{1000: 9}},
		{"mul.wide.u32 %rd1, %r0, 4; cvta.to.global.u64 %rd0, %rd1;", 1, 1, map[uint64]uint32{0x20000000c: 0}},
		{"mul.lo.u32 %r2, %r0, 4; mul.wide.u32 %rd0, %r2, 1;", 1, 1, map[uint64]uint32{12: 0}},
		{`mov.u32 %r0, %ctaid.x; mov.u32 %r1, %ntid.x; mov.u32 %r2, %tid.x; mad.lo.u32 %r1, %r0, %r1, %r2;
			mul.wide.u32 %rd1, %r1, 4; add.u64 %rd0, %rd0, %rd1; mad.lo.u32 %r1, %r0, 10, %r2;`,
			2, 3, map[uint64]uint32{1000: 0, 1004: 1, 1008: 2, 1012: 10, 1016: 11, 1020: 12}},
	} {
		k, err := Parse(kernelWith(test.body))
		if err != nil {
			t.Fatal(err)
		}
		got := map[uint64]uint32{}
		err = k.Run(test.blocks, test.threads, []uint64{1000, 0x80000003}, func(address uint64, value uint32) error {
			got[address] = value
			return nil
		})
		if err != nil || !maps.Equal(got, test.want) {
			t.Errorf("%s: got %v, %v; want %v", test.body, got, err, test.want)
		}
	}
}

func TestAStoreThatFailsEndsTheKernel(t *testing.T) {
	k, err := Parse(kernelWith(""))
	if err != nil {
		t.Fatal(err)
	}
	illegal, stores := errors.New("illegal address"), 0
	err = k.Run(2, 2, []uint64{0, 0}, func(uint64, uint32) error {
		stores++
		return illegal
	})
	if !errors.Is(err, illegal) || stores != 1 {
		t.Errorf("got %v after %d stores", err, stores)
	}
}

func TestEverythingElseIsRefused(t *testing.T) {
	for _, test := range []struct{ text, want string }{
		{"", "not one kernel"},
		{strings.Replace(kernelWith(""), "sm_50", "sm_90", 1), "not one kernel"},
		{strings.Replace(kernelWith(""), "ret;", "", 1), "not one kernel"},
		{strings.Replace(kernelWith(""), ".u32 in", ".f32 in", 1), `parameter ".param .f32 in"`},
		{kernelWith("add.f32 %r1, %r0, %r0;"), `"add.f32 %r1, %r0, %r0": a fake GPU does not have`},
		{kernelWith("bra end;"), "does not have"},
		{kernelWith("xor.b32 %r1, %r0;"), "takes 3 operands"},
		{kernelWith("mov.u32 %r3, 1;"), "operand 1"},
		{kernelWith("mov.u32 1, 1;"), "operand 1"},
		{kernelWith("mov.u32 %tid.x, 1;"), "operand 1"},
		{kernelWith("mov.u32 %r1, %rd0;"), "operand 2"},
		{kernelWith("mov.u32 %r1, in;"), "operand 2"},
		{kernelWith("mov.u32 %r1, 0x100000000;"), "operand 2"},
		{kernelWith("xor.b32 %r1, %r0, %tid.x;"), "operand 3"},
		{kernelWith("ld.param.u32 %r1, [out];"), "operand 2"},
		{kernelWith("st.global.u32 %rd0, %r1;"), "operand 1"},
	} {
		if _, err := Parse(test.text); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s\ngot %v, want %q", test.text, err, test.want)
		}
	}
}
