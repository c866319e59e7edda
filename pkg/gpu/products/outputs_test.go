package products_test

import (
	"math"
	"reflect"
	"strconv"
	"testing"

	"apportion.dev/apportion/pkg/gpu/migoutputs"
	"apportion.dev/apportion/pkg/gpu/products"
)

func TestTheCatalogAgreesWithPublishedOutput(t *testing.T) {
	compared := 0
	for _, row := range migoutputs.Read(t) {
		if row["catalog_product"] == "" {
			continue
		}
		compared++
		product, err := products.Lookup(row["catalog_product"])
		if err != nil {
			t.Fatal(err)
		}

		if row["profile"] == "(whole)" {
			if got := strconv.FormatUint(product.Memory.TotalMiB, 10); got != row["total_mib"] {
				t.Errorf("%s has %s MiB, want %s", product.Name, got, row["total_mib"])
			}
			continue
		}

		got, err := product.ProfileByName(row["profile"])
		if err != nil {
			t.Fatal(err)
		}
		want := row.Over(t, *got)
		// Sizes differ that much between NVIDIA drivers.
		if math.Abs(float64(got.MemoryMiB)-float64(want.MemoryMiB)) <= 512 {
			want.MemoryMiB = got.MemoryMiB
		}
		if !reflect.DeepEqual(*got, want) {
			t.Errorf("%s has %+v, but %s shows %+v", product.Name, *got, row["source"], want)
		}
	}

	if compared < 50 {
		t.Errorf("only %d rows were compared", compared)
	}
}
