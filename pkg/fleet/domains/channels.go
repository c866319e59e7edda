package domains

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/protocol/stored"
)

// channels gives every domain its number and then its template.
//
// Domains have no finalizer, which would keep their namespaces from being deleted after an uninstall.
// The record outlives a domain for as long as claims name it, and the template goes with its owner.
func (r *reconciler) channels(ctx context.Context) (waits bool, err error) {
	if theirs, err := r.servedByNVIDIA(ctx); theirs || err != nil {
		return false, err
	}
	var list computedomain.List
	var classes resourceapi.DeviceClassList
	if err := errors.Join(r.cache.List(ctx, &list), r.cache.List(ctx, &classes)); err != nil {
		return false, err
	}
	domains := slices.DeleteFunc(list.Items, func(d computedomain.Domain) bool { return d.DeletionTimestamp != nil })
	slices.SortFunc(domains, func(a, b computedomain.Domain) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID))
	})
	reserved := reservedBy(classes.Items, r.DriverName)
	record := computedomain.Channels{Version: stored.First}
	err = update(ctx, r, computedomain.ChannelsConfigMap, &record, func() error {
		waits, err = r.free(ctx, &record, domains)
		r.assign(&record, domains, reserved)
		return err
	})
	if err != nil {
		return false, err
	}
	var errs []error
	for i := range domains {
		errs = append(errs, r.serve(ctx, &domains[i], record.Of(domains[i].UID), reserved))
	}
	return waits, errors.Join(errs...)
}

// reservedBy returns the classes that give out a channel with their GPUs, by its number.
func reservedBy(classes []resourceapi.DeviceClass, driver string) map[int32]string {
	reserved := map[int32]string{}
	for _, class := range classes {
		for _, c := range class.Spec.Config {
			var config struct{ HostDevices v1alpha1.HostDevices }
			// A config that cannot be read gives no pod anything.
			if c.Opaque != nil && c.Opaque.Driver == driver && json.Unmarshal(c.Opaque.Parameters.Raw, &config) == nil && config.HostDevices.IMEXChannel != nil {
				reserved[*config.HostDevices.IMEXChannel] = max(reserved[*config.HostDevices.IMEXChannel], class.Name)
			}
		}
	}
	return reserved
}

// free removes the channels of domains that are gone, unless a claim names them.
func (r *reconciler) free(ctx context.Context, record *computedomain.Channels, domains []computedomain.Domain) (waits bool, err error) {
	exists, named, read := map[types.UID]bool{}, map[types.UID]bool{}, map[string]bool{}
	for i := range domains {
		exists[domains[i].UID] = true
	}
	for _, channel := range record.Assigned {
		if exists[channel.UID] || read[channel.Namespace] {
			continue
		}
		read[channel.Namespace] = true
		var claims resourceapi.ResourceClaimList
		if err := r.api.List(ctx, &claims, client.InNamespace(channel.Namespace)); err != nil {
			return false, err
		}
		for i := range claims.Items {
			if uid, err := computedomain.NamedBy(&claims.Items[i]); err == nil && !exists[uid] && record.Of(uid) != nil && record.Of(uid).Namespace == channel.Namespace {
				named[uid] = true
			}
		}
	}
	record.Assigned = slices.DeleteFunc(record.Assigned, func(c computedomain.Channel) bool { return !exists[c.UID] && !named[c.UID] })
	return len(named) > 0, nil
}

func (r *reconciler) assign(record *computedomain.Channels, domains []computedomain.Domain, reserved map[int32]string) {
	// The permission may have been withdrawn, also for a domain that only claims keep in the record.
	record.Assigned = slices.DeleteFunc(record.Assigned, func(c computedomain.Channel) bool { return c.All && !slices.Contains(r.AllChannels, c.Namespace) })
	for i := range domains {
		d := &domains[i]
		if r.forbids(d) || record.Of(d.UID) != nil {
			continue
		}
		channel := record.Assign(d, reserved)
		if channel == nil {
			return
		}
		channel.All = d.Spec.Channel.AllocationMode == computedomain.ModeAll
	}
}

func (r *reconciler) forbids(d *computedomain.Domain) bool {
	return d.Spec.Channel.AllocationMode == computedomain.ModeAll && !slices.Contains(r.AllChannels, d.Namespace)
}

// serve creates a domain's template, and writes its status.
func (r *reconciler) serve(ctx context.Context, d *computedomain.Domain, channel *computedomain.Channel, reserved map[int32]string) (err error) {
	status := computedomain.NotReady
	switch {
	case r.forbids(d):
		r.warn(d, fleet.AllChannelsForbidden, "With allocationMode All, pods reach the GPU memory of every other job. Use Single, or have the namespace added to the chart value computeDomains.allChannelsNamespaces")
	case channel == nil:
		r.warn(d, fleet.NoFreeChannel, fmt.Sprintf("All %d channels are taken. Delete ComputeDomains that are no longer needed", computedomain.LastChannel))
	case reserved[channel.Number] != "":
		r.warn(d, fleet.ChannelShared, fmt.Sprintf("DeviceClass %s gives out this domain's channel %d too. Change its imexChannel, or create the domain again", reserved[channel.Number], channel.Number))
	default:
		if err = r.createTemplate(ctx, d); err != nil {
			r.warn(d, fleet.TemplateNotCreated, err.Error())
		} else {
			status = computedomain.Ready
		}
	}
	if d.Status.Status == status {
		return err
	}
	patch := client.RawPatch(types.MergePatchType, fmt.Appendf(nil, `{"status":{"status":%q}}`, status))
	return errors.Join(err, client.IgnoreNotFound(r.api.Status().Patch(ctx, d, patch)))
}

func (r *reconciler) createTemplate(ctx context.Context, d *computedomain.Domain) error {
	template, live := d.Template(), metadataOf(templateKind)
	key := client.ObjectKeyFromObject(template)
	err := r.cache.Get(ctx, key, live)
	if apierrors.IsNotFound(err) {
		if err := r.api.Create(ctx, template); !apierrors.IsAlreadyExists(err) {
			return err
		}
		err = r.api.Get(ctx, key, live)
	}
	if err == nil && !metav1.IsControlledBy(live, d) {
		remedy := "delete it"
		if len(live.Finalizers) > 0 { // NVIDIA's driver leaves one.
			remedy = "remove its finalizer " + strings.Join(live.Finalizers, ", ") + " and delete it"
		}
		return fmt.Errorf("ResourceClaimTemplate %s exists and is not that of ComputeDomain %s: %s, or choose another name", key, d.Name, remedy)
	}
	return err
}
