package prepare

import (
	"testing"

	"k8s.io/apimachinery/pkg/types"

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

func TestReleasedRecordsOfVFIOAndMPSLoadWhole(t *testing.T) {
	for file, uid := range map[string]types.UID{"vfio-claim.json": "ccb59a87-31de-4af4-97d5-6b9cc6715b40", "mps-claim.json": "2e903c9e-e17c-498b-993e-88ab87e4c339"} {
		sample := samples.Read(t, "853ff05/"+file)
		record, err := decodeRecord(uid, Prepared, sample)
		if err != nil {
			t.Fatal(err)
		}
		samples.Whole(t, sample, record)
	}
}

func TestAReleasedRecordWithSlotsAndSizesLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "606a82f/claim.json")
	record, err := decodeRecord("4f97b23d-aa78-4274-b002-3a76e01238f8", Prepared, sample)
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, record)
}
