package ledger

import "testing"

func TestOnlySelectorsThatCanReachAnIdentityAreEvaluatedOnEachDevice(t *testing.T) {
	const gpu = `device.attributes["gpu.example.com"]`
	for expression, want := range map[string]bool{
		`device.driver == "gpu.example.com"`:                                             false,
		gpu + `.productName.matches(".*H100.*")`:                                         false,
		gpu + `.profile.endsWith(".40gb")`:                                               false,
		gpu + `.?profile.orValue("") == "uuid"`:                                          false,
		`has(` + gpu + `.profile) && "type" in ` + gpu:                                   false,
		`["A100", "H100"].exists(m, ` + gpu + `.productName.contains(m))`:                false,
		`cel.bind(a, ` + gpu + `, a.type == "gpu" && a["architecture"] == "Hopper")`:     false,
		`device.capacity["gpu.example.com"].memory.compareTo(quantity("40Gi")) >= 0`:     false,
		gpu + `.uuid == "GPU-1"`:                                                         true,
		gpu + `[?"parentUUID"].orValue("").endsWith("1")`:                                true,
		`device.attributes["resource.kubernetes.io"].pciBusID == "0000:10:00.0"`:         true,
		gpu + `["uu" + "id"] == "GPU-1"`:                                                 true,
		gpu + `["\x75uid"] == "GPU-1"`:                                                   true,
		gpu + `.exists(name, name.size() == 4)`:                                          true,
		`cel.bind(a, device.attributes, cel.bind(b, a["gpu.example.com"], b.uuid > ""))`: true,
		`[device].all(d, d.attributes["gpu.example.com"].type == "gpu")`:                 true,
		`{"d": device}.d.attributes["gpu.example.com"].uuid > ""`:                        true,
		`.device.attributes["gpu.example.com"].uuid > ""`:                                true,
		`(true ? ` + gpu + ` : {}).uuid > ""`:                                            true,
		`not an expression`:                                                              true,
	} {
		if got := readsIdentity(expression); got != want {
			t.Errorf("%s: %t, want %t", expression, got, want)
		}
	}
}
