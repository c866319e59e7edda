package v1alpha1

import (
	"encoding/json"
	"testing"

	"k8s.io/utils/ptr"
)

func TestResolve(t *testing.T) {
	defaults := MemorySettings{Enforcement: EnforcementPreferred, Overrun: OverrunKill}
	for name, test := range map[string]struct {
		configs []string
		want    Settings
	}{
		"no config":      {nil, Settings{Memory: defaults}},
		"empty config":   {[]string{gpu("")}, Settings{Memory: defaults}},
		"empty objects":  {[]string{gpu(`"sharing":{"timeSlicing":{}},"memory":{}`)}, Settings{Memory: defaults}},
		"MPS by mention": {[]string{gpu(`"sharing":{"mps":{}}`)}, Settings{Memory: defaults, MPS: &MPSSettings{Enforcement: EnforcementPreferred}}},
		"null is no mention": {
			[]string{gpu(`"sharing":{"mps":{"enforcement":"Required"}},"memory":{"enforcement":"Required"}`), gpu(`"sharing":{"mps":null},"memory":{"enforcement":null}`)},
			Settings{Memory: MemorySettings{Enforcement: EnforcementRequired, Overrun: OverrunKill}, MPS: &MPSSettings{Enforcement: EnforcementRequired}},
		},
		"the claim's default does not undo what the class says": {
			[]string{gpu(`"memory":{"enforcement":"Required"}`), gpu(`"memory":{"softLimit":"1Gi"}`)},
			Settings{Memory: MemorySettings{Enforcement: EnforcementRequired, Overrun: OverrunKill, SoftLimit: quantity("1Gi")}},
		},
		"later wins, field by field": {
			[]string{
				gpu(`"sharing":{"timeSlicing":{"interval":"Long"},"mps":{"enforcement":"Required","activeThreadPercentage":50}},"memory":{"softLimit":"1Gi"}`),
				gpu(`"sharing":{"timeSlicing":{"interval":"Short"},"mps":{"activeThreadPercentage":25,"pinnedDeviceMemoryLimit":"4Gi"}}`),
				gpu(`"sharing":{"mps":{"enforcement":"Preferred"}},"memory":{"softLimit":"2Gi"}`),
			},
			Settings{
				Memory:    MemorySettings{Enforcement: EnforcementPreferred, Overrun: OverrunKill, SoftLimit: quantity("2Gi")},
				TimeSlice: TimeSliceShort,
				MPS:       &MPSSettings{Enforcement: EnforcementPreferred, ActiveThreadPercentage: ptr.To[int32](25), PinnedDeviceMemoryLimit: quantity("4Gi")},
			},
		},
		"asking for the default interval is asking": {
			[]string{gpu(`"sharing":{"timeSlicing":{"interval":"Long"}}`), gpu(`"sharing":{"timeSlicing":{"interval":"Default"}}`)},
			Settings{Memory: defaults, TimeSlice: TimeSliceDefault},
		},
		"switched off by the claim": {
			[]string{mig(`"sharing":{"mps":{"activeThreadPercentage":50}}`), mig(`"sharing":{"mps":{"enforcement":"None"}},"memory":{"enforcement":"None"}`)},
			Settings{Memory: MemorySettings{Enforcement: EnforcementNone, Overrun: OverrunKill}, MPS: &MPSSettings{Enforcement: EnforcementNone, ActiveThreadPercentage: ptr.To[int32](50)}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := Resolve(nil, decodeAll(t, test.configs))
			if err != nil {
				t.Fatal(err)
			}
			if got, want := asJSON(t, got), asJSON(t, test.want); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

// A class required that memory is limited, and its claims ran without.
func TestAClaimDoesNotWeakenWhatItsClassEnforces(t *testing.T) {
	memory := func(e string) string { return gpu(`"memory":{"enforcement":"` + e + `"}`) }
	mps := func(e string) string { return gpu(`"sharing":{"mps":{"enforcement":"` + e + `"}}`) }
	allowed := gpu(`"enforcementOverride":"Allowed"`)
	for name, test := range map[string]struct {
		class, claim []string
		memory, mps  Enforcement
	}{
		"preferred for required":         {[]string{memory("Required"), mps("Required")}, []string{memory("Preferred"), mps("Preferred")}, "Required", "Required"},
		"none for required":              {[]string{memory("Required"), mps("Required")}, []string{mps("None")}, "Required", "Required"},
		"none for preferred":             {[]string{memory("Preferred"), mps("Preferred")}, []string{mps("None")}, "Preferred", "None"},
		"stricter":                       {[]string{memory("Preferred"), mps("None")}, []string{memory("Required"), mps("Preferred")}, "Required", "Preferred"},
		"what the class leaves open":     {[]string{gpu(`"sharing":{"mps":{"activeThreadPercentage":50}}`)}, []string{mps("None")}, "Preferred", "None"},
		"where the class allows it":      {[]string{memory("Required"), mps("Required"), allowed}, []string{memory("Preferred"), mps("None")}, "Preferred", "None"},
		"a later class config forbids":   {[]string{allowed, memory("Required"), gpu(`"enforcementOverride":"Forbidden"`)}, []string{memory("Preferred"), mps("None")}, "Required", "None"},
		"a claim cannot allow itself":    {[]string{memory("Required")}, []string{memory("Preferred"), mps("None"), allowed}, "Required", "None"},
		"within the class, later counts": {[]string{memory("Required"), memory("None"), mps("Required"), mps("Preferred")}, nil, "None", "Preferred"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Resolve(decodeAll(t, test.class), decodeAll(t, test.claim))
			if err != nil {
				t.Fatal(err)
			}
			if s.Memory.Enforcement != test.memory || s.MPS.Enforcement != test.mps {
				t.Errorf("enforcements are %s and %s, want %s and %s", s.Memory.Enforcement, s.MPS.Enforcement, test.memory, test.mps)
			}
		})
	}
}

func TestOnlyTheClassSaysWhatAnOverrunLeadsTo(t *testing.T) {
	evict, report, none := mig(`"memory":{"overrun":"Evict"}`), mig(`"memory":{"overrun":"Report"}`), mig(`"memory":{"enforcement":"None"}`)
	for name, test := range map[string]struct {
		class, claim []string
		want         Overrun
	}{
		"by default":                      {nil, nil, "Kill"},
		"the class evicts":                {[]string{evict, mig(`"memory":{}`)}, nil, "Evict"},
		"within the class, later counts":  {[]string{evict, report}, nil, "Report"},
		"a claim cannot ask for eviction": {nil, []string{evict}, "Kill"},
		"nor avoid it":                    {[]string{evict, mig(`"enforcementOverride":"Allowed"`)}, []string{report}, "Evict"},
		"nor by asking for no limit":      {[]string{evict}, []string{none}, "Evict"},
		"nor avoid the report":            {nil, []string{none}, "Kill"},
		"the class wants no limit":        {[]string{evict, none}, nil, ""},
		"but its claim does":              {[]string{none}, []string{mig(`"memory":{"enforcement":"Preferred"}`)}, "Kill"},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := Resolve(decodeAll(t, test.class), decodeAll(t, test.claim))
			if err != nil || s.Memory.Overrun != test.want {
				t.Errorf("got %q, %v; want %q", s.Memory.Overrun, err, test.want)
			}
		})
	}
}

func TestResolveRefuses(t *testing.T) {
	for name, test := range map[string]struct {
		configs []string
		want    string
	}{
		"an invalid one that a later one overrides": {
			[]string{gpu(`"memory":{"enforcement":"x"}`), gpu(`"memory":{"enforcement":"None"}`)},
			`GPUConfig: memory.enforcement: Unsupported value: "x": supported values: "Required", "Preferred", "None"`,
		},
		"two kinds": {[]string{gpu(""), mig("")}, "a GPUConfig and a MIGConfig cannot configure the same device"},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := Resolve(nil, decodeAll(t, test.configs)); err == nil || err.Error() != test.want {
				t.Errorf("got  %+v, %v\nwant %s", got, err, test.want)
			}
		})
	}
}

// Changing the settings does not change a config, nor what it resolves to next.
func TestSettingsShareNothingWithConfigs(t *testing.T) {
	configs := decodeAll(t, []string{gpu(`"sharing":{"mps":{"activeThreadPercentage":50,"pinnedDeviceMemoryLimit":"1Gi"}},"memory":{"softLimit":"1Gi"}`)})
	before := asJSON(t, configs)
	s, err := Resolve(nil, configs)
	if err != nil {
		t.Fatal(err)
	}
	*s.MPS.ActiveThreadPercentage = 1
	s.MPS.PinnedDeviceMemoryLimit.Set(1)
	s.Memory.SoftLimit.Set(1)
	if after := asJSON(t, configs); after != before {
		t.Errorf("config was %s, is %s", before, after)
	}
}

func decodeAll(t *testing.T, texts []string) []Config {
	t.Helper()
	var configs []Config
	for _, text := range texts {
		config, err := Decode([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		configs = append(configs, config)
	}
	return configs
}

// asJSON is the value with its pointers followed.
func asJSON(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
