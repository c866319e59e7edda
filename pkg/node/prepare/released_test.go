package prepare

import (
	"testing"

	"apportion.dev/apportion/internal/testing/samples"
)

func TestAReleasedRecordLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "first/claim.json")
	record, err := decodeRecord("7d1c0b52-3a55-4c0e-9d57-0a1b2c3d4e5f", Prepared, sample)
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, record)
	// The claim's CDI spec has the same text.
	samples.Whole(t, sample, decodeCopy(record.Claim.UID, Prepared, string(sample)))
}
