package packing

import "testing"

func TestOf(t *testing.T) {
	// The first four bytes of "printf gpu-7 | sha256sum" are 1 modulo 13.
	for gpus, want := range map[int]string{1: "1", 2: "2", 3: "2", 4: "3", 7: "3", 8: "4", 16: "4"} {
		if got := FillOrderOf("gpu-7", gpus); got != want {
			t.Errorf("%d GPUs: got %s, want %s", gpus, got, want)
		}
	}
}

func TestValid(t *testing.T) {
	for value, want := range map[string]bool{"0": true, "15": true, "16": false, "-1": false, "07": false, "": false, "last": false} {
		if ValidFillOrder(value) != want {
			t.Errorf("%q: want %t", value, want)
		}
	}
}
