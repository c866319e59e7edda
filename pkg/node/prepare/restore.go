package prepare

import (
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/util/atomicfile"
)

// RestoreRecords brings back the records of this boot that were deleted, as by "kubeadm reset", from the
// copies in their CDI specs. Otherwise their partitions would count as an administrator's. Call it before
// [Preparer.Reconcile], and only if something releases the claims that the kubelet has forgotten.
//
// It brings back no claim that was unprepared, because a spec is removed before its record.
func (p *Preparer) RestoreRecords() error {
	var errs []error
	_, err := p.Specs.Sweep(func(uid types.UID) bool {
		if err := p.restoreRecord(uid); err != nil {
			errs = append(errs, fmt.Errorf("restore the record of claim %s: %w", uid, err))
		}
		return true
	})
	return errors.Join(append(errs, err)...)
}

func (p *Preparer) restoreRecord(uid types.UID) error {
	if r, err := p.store.get(uid); r != nil || err != nil {
		return err
	}

	// Only this driver writes a spec with this note.
	note, err := p.Specs.Note(uid)
	r := decodeCopy(uid, Prepared, note)
	if r == nil || r.BootID != p.BootID {
		return err
	}

	if err := p.store.put(r, atomicfile.Write); err != nil {
		return err
	}
	p.Repaired(r.Claim, "its record was missing, and was restored from its CDI spec")
	return nil
}
