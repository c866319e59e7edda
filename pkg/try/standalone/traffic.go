package standalone

import (
	"context"
	"maps"
	"strings"
	"time"

	"k8s.io/apiserver/pkg/endpoints/request"
)

// Request is a kind of request to the API server.
type Request struct {
	// Program is who asks, by its User-Agent.
	Program string
	// Verb is as in roles, and "dry-run" for what is not to be kept.
	Verb string
	// Resource may have a subresource: "resourceclaims/status".
	Resource string
}

func kindOf(userAgent string, info *request.RequestInfo, dryRun bool) Request {
	program, _, _ := strings.Cut(userAgent, "/")
	kind := Request{Program: program, Verb: info.Verb, Resource: info.Resource}
	if !info.IsResourceRequest {
		kind.Resource = info.Path
	}
	if info.Subresource != "" {
		kind.Resource += "/" + info.Subresource
	}
	if dryRun {
		kind.Verb = "dry-run"
	}
	return kind
}

// Writes says whether the API server has to store something for the request.
func (r Request) Writes() bool {
	switch r.Verb {
	case "create", "update", "patch", "delete":
		return true
	}
	return false
}

// Amount is how many requests of a kind there were, and the bytes of their bodies. Open is how
// many are still being answered, as watches are.
type Amount struct{ Requests, Bytes, Open int }

// Traffic is what the API server was asked for.
type Traffic map[Request]Amount

// Since is the traffic after an earlier count. Open keeps its current value.
func (t Traffic) Since(before Traffic) Traffic {
	since := Traffic{}
	for kind, amount := range t {
		amount.Requests -= before[kind].Requests
		amount.Bytes -= before[kind].Bytes
		if amount.Requests > 0 {
			since[kind] = amount
		}
	}
	return since
}

// Of is the sum of all writes to a resource.
func (t Traffic) Of(resource string) Amount {
	var sum Amount
	for kind, amount := range t {
		if kind.Writes() && kind.Resource == resource {
			sum.Requests += amount.Requests
			sum.Bytes += amount.Bytes
		}
	}
	return sum
}

func (a *API) count(kind Request, more Amount) {
	a.mu.Lock()
	defer a.mu.Unlock()
	is := a.traffic[kind]
	a.traffic[kind] = Amount{is.Requests + more.Requests, is.Bytes + more.Bytes, is.Open + more.Open}
}

// Traffic is what the API server was asked for so far.
func (p *Plugin) Traffic() Traffic {
	p.api.mu.Lock()
	defer p.api.mu.Unlock()
	return maps.Clone(p.api.traffic)
}

// Quiet is the traffic when nobody has asked for anything for a time.
func (p *Plugin) Quiet(ctx context.Context, silence time.Duration) (Traffic, error) {
	for before := p.Traffic(); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(silence):
		}
		now := p.Traffic()
		if maps.Equal(now, before) {
			return now, nil
		}
		before = now
	}
}
