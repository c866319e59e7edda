package metricstoken

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// Secret is the Secret of the token. The chart renders it empty, so that every rendering is the same.
type Secret struct{ Namespace, Name string }

const (
	secretKey = "token"
	// fillAgain is the time after which a failed attempt is repeated.
	fillAgain = 10 * time.Second
)

// AddFlags adds the flags that name the Secret.
func (s *Secret) AddFlags(flags *pflag.FlagSet) {
	flags.StringVar(&s.Name, "token-secret-name", "", "Secret that gets a random token for scrapers whenever it has none; empty for none.")
	flags.StringVar(&s.Namespace, "token-secret-namespace", "default", "Namespace of that Secret.")
}

// KeepFilled gives the Secret a token whenever it has none, until stop is called. Of several programs that
// try at once, one wins, because each overwrites only the version that it has seen.
func (s Secret) KeepFilled(ctx context.Context, client kubernetes.Interface) (stop func()) {
	if s.Name == "" {
		return func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	fill := func(item any) {
		if secret, ok := item.(*corev1.Secret); ok {
			s.fill(ctx, client, secret)
		}
	}
	informer := coreinformers.NewFilteredSecretInformer(client, s.Namespace, fillAgain, nil, func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector(metav1.ObjectNameField, s.Name).String()
	})
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: fill, UpdateFunc: func(_, now any) { fill(now) }}); err != nil {
		klog.FromContext(ctx).Error(err, "The Secret of the scrapers' token is not watched")
	}

	var running sync.WaitGroup
	running.Go(func() { informer.RunWithContext(ctx) })
	return func() { cancel(); running.Wait() }
}

func (s Secret) fill(ctx context.Context, client kubernetes.Interface, secret *corev1.Secret) {
	if len(secret.Data[secretKey]) > 0 {
		return
	}

	secret = secret.DeepCopy()
	secret.StringData = map[string]string{secretKey: rand.Text()}
	if _, err := client.CoreV1().Secrets(s.Namespace).Update(ctx, secret, metav1.UpdateOptions{}); err != nil && !apierrors.IsConflict(err) {
		klog.FromContext(ctx).Error(err, "Scrapers have no token yet; this is retried", "secret", klog.KObj(secret))
	}
}
