package domains

import (
	"encoding/json"
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/stored"
	"apportion.dev/apportion/pkg/testing/samples"
)

func loadsWhole[T any](t *testing.T, file, name string) {
	var holder corev1.ConfigMap
	var record T
	err := errors.Join(json.Unmarshal(samples.Read(t, file), &holder), computedomain.Decode(&holder, &record))
	if err != nil || holder.Name != name {
		t.Fatalf("ConfigMap %s: %v", holder.Name, err)
	}
	samples.Whole(t, []byte(holder.Data["record.json"]), record)
}

func TestReleasedChannelsSlotsAndPeersLoadWhole(t *testing.T) {
	loadsWhole[computedomain.Channels](t, "853ff05/channels.json", computedomain.ChannelsConfigMap)
	loadsWhole[slots](t, "853ff05/slots.json", slotsConfigMap)

	var peers computedomain.Peers
	sample := samples.Read(t, "853ff05/peers.json")
	if err := stored.Unmarshal(sample, stored.First, &peers); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, peers)
}
