package gpurequest

import "strings"

// hamiChoices are the annotations by which HAMi's pods choose GPUs, other than by their model.
var hamiChoices = []string{
	"nvidia.com/use-gpuuuid", "nvidia.com/nouse-gpuuuid", "nvidia.com/numa-bind", "nvidia.com/vgpu-mode",
	"hami.io/gpu-scheduler-policy", "hami.io/node-scheduler-policy",
}

// IgnoredAnnotations has a warning for each of those annotations on a pod, unless it asks for what happens anyway.
func IgnoredAnnotations(annotations map[string]string) (all []string) {
	for _, key := range hamiChoices {
		instead := "a nodeSelector, or a claim with a selector"
		switch setting := key + "=" + annotations[key]; {
		case annotations[key] == "", setting == "nvidia.com/vgpu-mode=hami-core", setting == "hami.io/gpu-scheduler-policy=binpack":
			continue
		case setting == "nvidia.com/vgpu-mode=mig":
			instead = string(PartitionMemory) + " in place of " + string(hamiMemory)
		case key == "hami.io/gpu-scheduler-policy" && strings.Contains(setting, "mutex"):
			instead = string(hamiCompute) + ": 100, which gives the pod a GPU of its own"
		case setting == "hami.io/gpu-scheduler-policy=spread":
			instead = SpreadAnnotation + `: "true"`
		case setting == "hami.io/node-scheduler-policy=binpack":
			instead = "the fill order of docs/guides/packing.md"
		case setting == "hami.io/node-scheduler-policy=spread":
			instead = "topologySpreadConstraints"
		}
		all = append(all, "the annotation "+key+" has no effect: use "+instead)
	}
	return all
}
