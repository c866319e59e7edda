package convert

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// ConfigMapOf returns the name of the ConfigMap that is mounted where a pod's device plugin or its
// config manager looks for configs; empty if there is none.
func ConfigMapOf(pod *corev1.PodSpec) string {
	holdsConfigs := map[string]bool{}
	for _, container := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, mount := range container.VolumeMounts {
			dir := strings.TrimSuffix(mount.MountPath, "/") + "/"
			if strings.HasPrefix(envOf(&container, "CONFIG_FILE_SRCDIR")+"/", dir) || strings.HasPrefix(configFileOf(&container)+"/", dir) {
				holdsConfigs[mount.Name] = true
			}
		}
	}
	for _, volume := range pod.Volumes {
		if volume.ConfigMap != nil && holdsConfigs[volume.Name] {
			return volume.ConfigMap.Name
		}
	}
	return ""
}

// configMapKeyAt returns the ConfigMap and its key that a container sees as a file; empty if there is none.
func configMapKeyAt(pod *corev1.PodSpec, container *corev1.Container, file string) (configMap, key string) {
	for _, mount := range container.VolumeMounts {
		below, mounted := strings.CutPrefix(path.Clean(file)+"/", path.Clean(mount.MountPath)+"/")
		i := slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name && v.ConfigMap != nil })
		if !mounted || i < 0 {
			continue
		}

		source := pod.Volumes[i].ConfigMap
		key = path.Join(mount.SubPath, below)
		if j := slices.IndexFunc(source.Items, func(item corev1.KeyToPath) bool { return item.Path == key }); j >= 0 {
			key = source.Items[j].Key
		}
		return source.Name, key
	}
	return "", ""
}

func envOf(container *corev1.Container, name string) string {
	for _, variable := range slices.Backward(container.Env) {
		if variable.Name == name {
			return variable.Value
		}
	}
	return ""
}

// configFileOf is the path of the config that a container of the device plugin reads; empty for none.
func configFileOf(container *corev1.Container) string {
	words := slices.Concat(container.Command, container.Args)
	for i, word := range words {
		name, value, joined := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if name == "config-file" && joined {
			return value
		} else if name == "config-file" && i+1 < len(words) {
			return words[i+1]
		}
	}
	return envOf(container, "CONFIG_FILE")
}
