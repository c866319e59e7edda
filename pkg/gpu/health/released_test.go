package health

import (
	"strings"
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestAReleasedRecordLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "first/health.json")
	record, err := Decode(sample)
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, record)
	if !record.Causes[0].Unloaded || record.Causes[1].Unloaded {
		t.Errorf("only the first cause is an unloaded driver, got %+v", record.Causes)
	}
}

func TestVersionedRecordsAreNotMatchedByText(t *testing.T) {
	data, err := Encode(Record{GPU: "GPU-1", Causes: []Cause{{Name: causeDriver, Reason: "the library was not loaded"}}})
	if err != nil {
		t.Fatal(err)
	}
	if record, err := Decode(data); err != nil || record.Causes[0].Unloaded {
		t.Errorf("got %+v, %v", record, err)
	}
}

func TestANewerRecordIsRefused(t *testing.T) {
	if _, err := Decode([]byte(`{"version": 2, "gpu": "GPU-1"}`)); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("got %v", err)
	}
}
