package health

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/testing/samples"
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

func TestReleasedRecordsKeepTheirStates(t *testing.T) {
	for _, test := range []struct {
		file, state string
		unusable    bool
	}{
		// The NVIDIA driver asks for a reset after Xid 95. After Xid 140, only the Xid catalog does.
		{"2a0c06d/health-xid-95.json", "ResetRequired", true},
		{"2a0c06d/health-xid-140.json", "ResetRequired", false},
		{"2a0c06d/health-lost.json", "Lost", true},
		{"2a0c06d/health-probation.json", "Probation", false},
		{"2a0c06d/health-failed.json", "Failed", true},
		{"d702ba0/health-silent.json", "Lost", true},
		{"fe353940/health-xid-46.json", "ResetRequired", false},
	} {
		t.Run(test.file, func(t *testing.T) {
			sample := samples.Read(t, test.file)
			record, err := Decode(sample)
			if err != nil {
				t.Fatal(err)
			}

			// Only Encode writes the version and the GPU's facts.
			written, err := Encode(record)
			if err != nil {
				t.Fatal(err)
			}
			samples.Whole(t, sample, json.RawMessage(written))

			status := record.Status()
			if status.Action.State() != test.state || status.Unusable != test.unusable {
				t.Errorf("got the state %s, unusable: %t; want %s, unusable: %t", status.Action.State(), status.Unusable, test.state, test.unusable)
			}
		})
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

// A release that rolls back decodes a record as this one does, but does not know the field "silent".
func TestASilentGPUHasTheSameStateWithoutItsField(t *testing.T) {
	f := Facts{GPU: &inventory.GPU{UUID: "GPU-1", Problem: "it is silent", Unconfirmed: true}, BootID: "boot-1"}
	record := Step(Step(Record{}, f, start), f, start.Add(time.Minute))
	data, err := Encode(record)
	if err != nil {
		t.Fatal(err)
	}

	older, err := Decode([]byte(strings.Replace(string(data), `"silent"`, `"unknownField"`, 1)))
	if err != nil || !record.Causes[0].Silent || older.Causes[0].Silent || older.Status() != record.Status() || older.Status().Action != Lost {
		t.Errorf("%s gives %+v, %v", data, older, err)
	}
}

// Otherwise, the return of a GPU that fell off the bus after its silence would be no reset after a restart.
func TestTheEndOfSilenceIsSaved(t *testing.T) {
	saved := Record{Causes: []Cause{{Name: causeAbsent, Action: Lost, Silent: true}}}
	now := Record{Causes: []Cause{{Name: causeAbsent, Action: Lost}}}
	if !now.Differs(saved) {
		t.Error("the record would not be saved")
	}
}
