// Package fit says what one device by itself can give to one request, whatever else is
// taken: whether the selectors of the request and its class match (CEL), which taints it
// tolerates, and how much it takes of the device's capacities (KEP-5075, KEP-5942). The
// rules are those of kube-scheduler 1.37.
//
// A [Cache] turns devices into [Content] and requests into [Filter], shared by all that are
// equal, so that each question is answered once. Quantities become an [Amount], which is exact
// and quick to add.
//
// The package knows nothing of pools, nodes, counters or claims, and does no I/O.
package fit
