package devicemodel

import "testing"

func TestOnlyUnifiedMemoryGetsTheStatedAmount(t *testing.T) {
	for name, test := range map[string]struct {
		read    *uint64
		unified bool
		policy  Policy
		want    int64
	}{
		"no amount is stated":    {unified: true},
		"an amount is stated":    {unified: true, policy: Policy{UnifiedMemory: 96 << 30}, want: 96 << 30},
		"some is reserved":       {unified: true, policy: Policy{UnifiedMemory: 96 << 30, Sharing: SharingPolicy{ReservedMemory: 1 << 30}}, want: 95 << 30},
		"a product has a policy": {unified: true, policy: Policy{UnifiedMemory: 96 << 30, Products: []ProductPolicy{{Product: "*"}}}, want: 96 << 30},
		"the reading failed":     {policy: Policy{UnifiedMemory: 96 << 30}},
		"the GPU has its own":    {read: new(uint64(16 << 30)), policy: Policy{UnifiedMemory: 96 << 30}, want: 16 << 30},
	} {
		gpu := l4("GPU-4f3a1b2c-0000-4000-8000-000000000001", "0000:07:00.0")
		gpu.MemoryBytes = test.read
		gpu.UnifiedMemory = test.unified
		facts := node(gpu)

		got := wholeOf(t, Build(facts, test.policy))
		if got.MemoryBytes != test.want || got.Shareable != (test.want > 0) {
			t.Errorf("%s: got %d bytes and shareable %t, want %d bytes", name, got.MemoryBytes, got.Shareable, test.want)
		}
		if facts.GPUs[0].MemoryBytes != test.read {
			t.Errorf("%s: the amount became a fact", name)
		}
	}

	if (Policy{UnifiedMemory: 96}).Validate() == nil {
		t.Error("an amount without a unit is accepted")
	}
}
