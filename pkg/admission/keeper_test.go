package admission

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
)

// pass advances time and lets everything that is due happen.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestTheFirstReplicaMakesTheCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		r := startReplica(t, a)
		r.mustCall(t, a)
		secret := a.secret(t)
		if len(secret.Data) != 2 || secret.Labels["keep"] != "me" {
			t.Errorf("Secret %+v", secret.ObjectMeta)
		}
		for _, webhook := range a.configuration(t).Webhooks {
			ours := strings.HasSuffix(webhook.Name, ".hook")
			if got := bytes.Equal(webhook.ClientConfig.CABundle, secret.Data["tls.crt"]); got != ours {
				t.Errorf("webhook %s has the certificate: %t", webhook.Name, got)
			}
			if !ours && len(webhook.ClientConfig.CABundle) > 0 {
				t.Errorf("webhook %s was changed", webhook.Name)
			}
		}
		if s, c := a.written("secrets"), a.written("validatingwebhookconfigurations"); s != 1 || c != 1 {
			t.Errorf("%d writes of the Secret and %d of the configuration", s, c)
		}
	})
}

// TestReplicasAgreeForAYear: every certificate is made once, all replicas have it,
// and the API server can call each of them at any time.
func TestReplicasAgreeForAYear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		replicas := []*replica{startReplica(t, a), startReplica(t, a)}
		serials := map[string]bool{}
		pass(time.Hour) // checks do not coincide with renewals
		for range 40 {
			pass(10 * day)
			first := replicas[0].mustCall(t, a)
			serials[first.SerialNumber.String()] = true
			for _, r := range replicas[1:] {
				if !r.mustCall(t, a).Equal(first) {
					t.Fatalf("at %s the replicas have different certificates", time.Now())
				}
			}
		}
		// One certificate for every 60 days.
		if len(serials) != 7 {
			t.Errorf("%d serving certificates in 400 days, want 7", len(serials))
		}
		if got := a.written("secrets"); got != 7 {
			t.Errorf("the Secret was written %d times, want 7", got)
		}
		if got := a.written("validatingwebhookconfigurations"); got != 7 {
			t.Errorf("the configuration was written %d times, want 7", got)
		}
	})
}

func TestReplicasThatStartTogetherAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		var replicas []*replica
		for range 5 {
			replicas = append(replicas, startUnwaited(t, a))
		}
		pass(time.Second)
		first := replicas[0].mustCall(t, a)
		for _, r := range replicas {
			if !r.mustCall(t, a).Equal(first) {
				t.Error("the replicas have different certificates")
			}
		}
		if got := a.written("secrets"); got != 1 {
			t.Errorf("the Secret was written %d times", got)
		}
	})
}

func TestWhatSomebodyBreaksIsMended(t *testing.T) {
	for _, test := range []struct {
		name  string
		spoil func(*testing.T, *api)
		// sameCertificate is whether the damage leaves the certificate itself intact.
		sameCertificate bool
	}{
		{"Secret emptied", func(t *testing.T, a *api) {
			secret := a.secret(t)
			secret.Data = nil
			must(t, a.Tracker().Update(secretsResource, secret, "gpus"))
		}, false},
		{"certificate taken out of the configuration, as by helm upgrade --force", func(t *testing.T, a *api) {
			configuration := a.configuration(t)
			for i := range configuration.Webhooks {
				configuration.Webhooks[i].ClientConfig.CABundle = nil
			}
			must(t, a.Tracker().Update(configurationsResource, configuration, ""))
		}, true},
		{"certificate taken out of the first webhook only", func(t *testing.T, a *api) {
			configuration := a.configuration(t)
			configuration.Webhooks[0].ClientConfig.CABundle = nil
			must(t, a.Tracker().Update(configurationsResource, configuration, ""))
		}, true},
		{"configuration made anew", func(t *testing.T, a *api) {
			configuration := a.configuration(t)
			must(t, a.Tracker().Delete(configurationsResource, "", "hooks"))
			synctest.Wait()
			for i := range configuration.Webhooks {
				configuration.Webhooks[i].ClientConfig.CABundle = nil
			}
			must(t, a.Tracker().Create(configurationsResource, configuration, ""))
		}, true},
		{"Secret made anew", func(t *testing.T, a *api) {
			secret := a.secret(t)
			must(t, a.Tracker().Delete(secretsResource, "gpus", "certificates"))
			synctest.Wait()
			secret.Data = nil
			must(t, a.Tracker().Create(secretsResource, secret, "gpus"))
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newAPI()
				replicas := []*replica{startReplica(t, a), startReplica(t, a)}
				before := replicas[0].mustCall(t, a)
				test.spoil(t, a)
				pass(10 * time.Second)
				for _, r := range replicas {
					if got := r.mustCall(t, a); got.Equal(before) != test.sameCertificate {
						t.Errorf("the same certificate as before: %t", got.Equal(before))
					}
				}
			})
		})
	}
}

func TestWhileTheSecretIsMissingTheOldCertificateIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		r := startReplica(t, a)
		must(t, a.Tracker().Delete(secretsResource, "gpus", "certificates"))
		pass(time.Hour)
		r.mustCall(t, a)
		_, err := r.sync(t.Context())
		if err == nil || !strings.Contains(err.Error(), "Secret gpus/certificates") || !strings.Contains(err.Error(), "install the chart") {
			t.Errorf("error %v", err)
		}
	})
}

func TestAReplicaIsReadyWhenTheAPIServerCanCallIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		configuration := a.configuration(t)
		must(t, a.Tracker().Delete(configurationsResource, "", "hooks"))
		r := startReplica(t, a)
		if _, err := r.certificate(nil); err == nil || !strings.Contains(err.Error(), "ValidatingWebhookConfiguration hooks") {
			t.Errorf("ready without a configuration: %v", err)
		}
		must(t, a.Tracker().Create(configurationsResource, configuration, ""))
		pass(0)
		r.mustCall(t, a)
	})
}

func TestErrorsOfTheAPIAreTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		a.setFail(errors.New("the API server is away"))
		r := startReplica(t, a)
		pass(10 * time.Minute)
		if _, err := r.certificate(nil); err == nil {
			t.Error("ready without a certificate")
		}
		if got := samples(t, r.metrics, "apportion_webhook_certificate_errors_total")[""]; got < 8 || got > 25 {
			t.Errorf("%v tries in ten minutes", got)
		}
		a.setFail(nil)
		pass(2 * time.Minute)
		expiry := samples(t, r.metrics, "apportion_webhook_certificate_expiry_timestamp_seconds")[""]
		if got := r.mustCall(t, a); int64(expiry) != got.NotAfter.Unix() {
			t.Errorf("expiry %v; the certificate ends at %s", expiry, got.NotAfter)
		}
	})
}

// TestAReplicaThatComesBackAfterYears finds certificates that expired long ago.
func TestAReplicaThatComesBackAfterYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		startReplica(t, a).end()
		pass(5 * 365 * day)
		r := startReplica(t, a)
		pass(time.Second)
		r.mustCall(t, a)
	})
}

func TestOtherObjectsAreNotTouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		secret := a.secret(t)
		secret.Name = "theirs"
		must(t, a.Tracker().Create(secretsResource, secret, "gpus"))
		startReplica(t, a)
		pass(100 * day)
		got, err := a.CoreV1().Secrets("gpus").Get(t.Context(), "theirs", metav1.GetOptions{})
		if err != nil || len(got.Data) > 0 {
			t.Errorf("another Secret was written: %v, %v", got.Data, err)
		}
	})
}

// The chart's admission policy refuses a patch that reorders the webhooks.
func TestThePatchKeepsTheOrderOfTheWebhooks(t *testing.T) {
	ours := admissionregistrationv1.WebhookClientConfig{Service: &admissionregistrationv1.ServiceReference{}}
	patch, err := new(keeper).bundlePatch("1", []webhookCall{{"z", ours}, {"a", ours}}, []byte("bundle"))
	must(t, err)
	var patched admissionregistrationv1.ValidatingWebhookConfiguration
	must(t, json.Unmarshal(patch, &patched))
	if len(patched.Webhooks) != 2 || patched.Webhooks[0].Name != "z" {
		t.Errorf("the patch is %s", patch)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheMutatingConfigurationGetsTheOldAndTheNewCertificate(t *testing.T) {
	mutating := admissionregistrationv1.SchemeGroupVersion.WithResource("mutatingwebhookconfigurations")
	for name, test := range map[string]struct {
		packing, translate bool
		failingVerb        string
		failure            error
		patches            int
		notReady           bool
	}{
		"neither feature": {},
		"packing":         {packing: true, patches: 1},
		"translation":     {translate: true, patches: 1},
		"missing":         {translate: true, failingVerb: "get", failure: apierrors.NewNotFound(mutating.GroupResource(), "hooks")},
		"forbidden":       {translate: true, failingVerb: "get", failure: apierrors.NewForbidden(mutating.GroupResource(), "hooks", errors.New("no role"))},
		"unreadable":      {translate: true, failingVerb: "get", failure: errors.New("etcd is down"), notReady: true},
		"unwritable":      {translate: true, failingVerb: "patch", failure: errors.New("etcd is down"), notReady: true},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAPI()
			must(t, a.Tracker().Add(&admissionregistrationv1.MutatingWebhookConfiguration{
				Name:     "hooks",
				Webhooks: []admissionregistrationv1.MutatingWebhook{{Name: "pods.hook", ClientConfig: a.configuration(t).Webhooks[0].ClientConfig}},
			}))

			// A renewal is due, after which the old certificate is served for a while.
			old, err := maker.create(time.Now().Add(-70 * day))
			must(t, err)
			secret := a.secret(t)
			secret.Data = secretData([]pair{old})
			must(t, a.Tracker().Update(secretsResource, secret, "gpus"))

			patches := 0
			a.PrependReactor("*", mutating.Resource, func(action clienttesting.Action) (bool, runtime.Object, error) {
				switch action.GetVerb() {
				case test.failingVerb:
					return true, nil, test.failure
				case "patch":
					patches++
				}
				return clienttesting.ObjectReaction(a.Tracker())(action)
			})

			config := hookConfig
			config.Packing = test.packing
			config.Translate = test.translate
			k := newKeeper(config, a, NewMetrics())
			for range 2 { // The second time, there is nothing to write.
				_, syncErr := k.sync(t.Context())
				_, err := k.certificate(nil)
				if (syncErr != nil) != test.notReady || (err != nil) != test.notReady {
					t.Errorf("got the errors %v and %v", syncErr, err)
				}
			}

			stored, err := a.Tracker().Get(mutating, "", "hooks")
			must(t, err)
			got := stored.(*admissionregistrationv1.MutatingWebhookConfiguration).Webhooks[0].ClientConfig.CABundle
			both := slices.Concat(a.secret(t).Data["tls.crt"], old.certificate)
			if patches != test.patches || (patches > 0 && !bytes.Equal(got, both)) {
				t.Errorf("after %d patches, the bundle is %q", patches, got)
			}
			if got := a.configuration(t).Webhooks[0].ClientConfig.CABundle; !bytes.Equal(got, both) {
				t.Errorf("the bundle of the validating webhook is %q", got)
			}
		})
	}
}

func TestTheMetricsFollowARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAPI()
		r := startReplica(t, a)
		pass(70 * day)

		expiry := samples(t, r.metrics, "apportion_webhook_certificate_expiry_timestamp_seconds")[""]
		renewals := samples(t, r.metrics, "apportion_webhook_certificate_writes_total")[""]
		if want := r.mustCall(t, a).NotAfter.Unix(); int64(expiry) != want || renewals != 2 {
			t.Errorf("got the expiry %v after %v renewals, want %d after 2", expiry, renewals, want)
		}
	})
}

func TestOnlyTheObjectsThatTheRoleNamesAreWatched(t *testing.T) {
	for translate, want := range map[bool]string{false: "certificates hooks", true: "certificates hooks hooks"} {
		synctest.Test(t, func(t *testing.T) {
			a := newAPI()
			config := hookConfig
			config.Translate = translate
			go newKeeper(config, a, NewMetrics()).run(t.Context())
			synctest.Wait()

			var names []string
			for _, action := range a.Actions() {
				if watch, is := action.(clienttesting.WatchAction); is {
					name, _ := watch.GetWatchRestrictions().Fields.RequiresExactMatch("metadata.name")
					names = append(names, name)
				}
			}
			slices.Sort(names)
			if strings.Join(names, " ") != want {
				t.Errorf("watches %q, want %s", names, want)
			}
		})
	}
}
