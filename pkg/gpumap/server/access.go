package server

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpumap"
)

// Access says what the sender of a request may see. The error is [ErrUnknown] for strangers.
type Access func(*http.Request) (gpumap.Viewer, error)

// ErrUnknown is for a request without valid credentials.
var ErrUnknown = errors.New("specify a valid bearer token")

func bearer(r *http.Request) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	return ""
}

// ByToken shows everything to those who have the token.
func ByToken(token string) Access {
	return func(r *http.Request) (gpumap.Viewer, error) {
		if subtle.ConstantTimeCompare([]byte(bearer(r)), []byte(token)) != 1 {
			return nil, ErrUnknown
		}
		return gpumap.Everything, nil
	}
}

// Proxy is an ingress that has authenticated the user.
type Proxy struct {
	// Addresses are the source addresses whose headers are trusted.
	Addresses []netip.Prefix
	// GroupHeader may be repeated, or have several groups separated by commas.
	UserHeader, GroupHeader string
}

// decisionTime is how long the answer of a SubjectAccessReview is used.
const decisionTime = time.Minute

// ByCluster shows users the names in the namespaces where they may list pods. It identifies users
// by a proxy's headers, or by a TokenReview.
func ByCluster(client kubernetes.Interface, proxy Proxy) Access {
	decisions := cache.NewLRUExpireCache(10000)
	users := &identifier{client, proxy, cache.NewLRUExpireCache(10000), rate.NewLimiter(10, 50)}
	return func(r *http.Request) (gpumap.Viewer, error) {
		user, err := users.identify(r)
		if err != nil {
			return nil, err
		}
		// Decisions are kept for the whole request, so that a stream stays consistent.
		identity, known := fmt.Sprintf("%q %q %q %q", user.Username, user.UID, user.Groups, user.Extra), map[string]bool{}
		decide := func(namespace string) bool {
			key := [2]string{identity, namespace}
			if allowed, found := decisions.Get(key); found {
				return allowed.(bool)
			}
			allowed, err := mayListPods(r.Context(), client, user, namespace)
			if err != nil {
				klog.FromContext(r.Context()).Error(err, "Names are hidden, as access could not be reviewed", "user", user.Username, "namespace", namespace)
				return false
			}
			decisions.Add(key, allowed, decisionTime)
			return allowed
		}
		if decide("") {
			return gpumap.Everything, nil
		}
		return func(namespace string) bool {
			if _, asked := known[namespace]; !asked && len(validation.IsDNS1123Label(namespace)) == 0 {
				known[namespace] = decide(namespace)
			}
			return known[namespace]
		}, nil
	}
}

type identifier struct {
	client kubernetes.Interface
	proxy  Proxy
	// Tokens are reviewed each time. Reviews of tokens whose hashes are not in accepted are
	// rate-limited, so that made-up tokens do not hold up viewers.
	accepted  *cache.LRUExpireCache
	strangers *rate.Limiter
}

func (i *identifier) identify(r *http.Request) (user authenticationv1.UserInfo, _ error) {
	proxy := i.proxy
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	trusted := err == nil && slices.ContainsFunc(proxy.Addresses, func(p netip.Prefix) bool { return p.Contains(from.Addr().Unmap()) })
	if name := r.Header.Get(proxy.UserHeader); trusted && name != "" {
		user = authenticationv1.UserInfo{Username: name, Groups: []string{"system:authenticated"}}
		for group := range strings.SplitSeq(strings.Join(r.Header.Values(proxy.GroupHeader), ","), ",") {
			if group = strings.TrimSpace(group); group != "" {
				user.Groups = append(user.Groups, group)
			}
		}
		return user, nil
	}
	if bearer(r) == "" {
		return user, ErrUnknown
	}
	hash := sha256.Sum256([]byte(bearer(r)))
	if _, seen := i.accepted.Get(hash); !seen && !i.strangers.Allow() {
		return user, errors.New("too many unknown tokens are being tried")
	}
	review, err := i.client.AuthenticationV1().TokenReviews().Create(r.Context(), &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: bearer(r)}}, metav1.CreateOptions{})
	if err != nil {
		return user, fmt.Errorf("review the token: %w", err)
	}
	if !review.Status.Authenticated {
		return user, ErrUnknown
	}
	i.accepted.Add(hash, true, time.Hour)
	return review.Status.User, nil
}

func mayListPods(ctx context.Context, client kubernetes.Interface, user authenticationv1.UserInfo, namespace string) (bool, error) {
	spec := authorizationv1.SubjectAccessReviewSpec{
		User: user.Username, UID: user.UID, Groups: user.Groups, Extra: map[string]authorizationv1.ExtraValue{},
		ResourceAttributes: &authorizationv1.ResourceAttributes{Verb: "list", Resource: "pods", Namespace: namespace},
	}
	for key, values := range user.Extra {
		spec.Extra[key] = authorizationv1.ExtraValue(values)
	}
	review, err := client.AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{Spec: spec}, metav1.CreateOptions{})
	return err == nil && review.Status.Allowed, err
}
