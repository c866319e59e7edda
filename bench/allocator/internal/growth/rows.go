package growth

// Offer is the instance types of a row.
type Offer int

// The offers.
const (
	ThreeTypes Offer = iota
	ThreeWithoutPrices
	Catalog
	CatalogWithPrices
)

// Row is one way to call "apportion simulate".
type Row struct {
	Name     string
	Workload Workload
	Offer    Offer
	Flags    []string
	// Leaves says that some pods fit nowhere.
	Leaves bool
}

// Rows returns all rows.
func Rows() []Row {
	bestFit, asJSON := []string{"--policy", "best-fit"}, []string{"--output", "json"}
	return []Row{
		{Name: "one GPU each", Workload: One()},
		{Name: "one GPU each, no prices, JSON", Workload: One(), Offer: ThreeWithoutPrices, Flags: asJSON},
		{Name: "one GPU each, whole catalog", Workload: One(), Offer: Catalog},
		{Name: "shares", Workload: One(Share)},
		{Name: "shares, best fit", Workload: One(Share), Flags: bestFit},
		{Name: "shares, whole catalog with prices", Workload: One(Share), Offer: CatalogWithPrices},
		{Name: "spread by zone", Workload: One(Spread(Zone))},
		{Name: "spread by host", Workload: One(Spread(Host))},
		{Name: "anti-affinity by host", Workload: One(Apart(Host))},
		{Name: "anti-affinity by host, best fit", Workload: One(Apart(Host)), Flags: bestFit},
		{Name: "anti-affinity by host, whole catalog, JSON", Workload: One(Apart(Host)), Offer: Catalog, Flags: asJSON},
		{Name: "affinity by zone", Workload: One(Together(Zone))},
		{Name: "Deployments of 5, anti-affinity and spread", Workload: Many(5, Apart(Host), Spread(Zone))},
		{Name: "Deployments of 4, affinity by host", Workload: Many(4, Together(Host))},
		{Name: "Deployments of 5, each with a node label", Workload: Many(5, OwnLabel)},
		{Name: "Deployments of 10, each with another share", Workload: OwnShares(10)},
		{Name: "each pod with other requests", Workload: Many(1, OwnRequests)},
		{Name: "each pod with other requests, whole catalog", Workload: Many(1, OwnRequests), Offer: Catalog},
		{Name: "half of the pods fit nowhere, JSON", Workload: HalfNowhere, Flags: asJSON, Leaves: true},
		{Name: "a node per 10 pods, spread by zone", Workload: OnNodes(One(Spread(Zone)))},
		{Name: "a node per 10 pods, best fit", Workload: OnNodes(One()), Flags: bestFit},
		{Name: "a node per 10 pods, other requests, best fit", Workload: OnNodes(Many(5, OwnRequests, Apart(Host))), Flags: bestFit},
	}
}
