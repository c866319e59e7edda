package memlimit

// Share is the limit of one of a container's shares of a GPU. A soft limit that equals the hard one
// is the default, unless ReserveAll says that the claim asks for it.
type Share struct {
	Limit
	ReserveAll bool
	// DefaultSoft says that a lower soft limit is a default too, as for a share that may burst.
	DefaultSoft bool
}

// Total is the limit of a container with these shares of one GPU: their sum.
//
// With dmem it has only the soft limits that claims ask for. There NVML adds a soft limit to the
// dmem.min of all ancestors, and nothing takes it back when the runtime removes the cgroup.
func Total(shares []Share, backend Backend) (total Limit, err error) {
	for _, share := range shares {
		if backend == Dmem && (share.Soft == share.Hard || share.DefaultSoft) && !share.ReserveAll {
			share.Soft = 0
		}
		if total, err = total.plus(share.Limit); err != nil {
			return Limit{}, err
		}
	}
	return total, nil
}
