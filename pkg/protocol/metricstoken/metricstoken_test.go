package metricstoken

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWhoGetsNamesAndWhoIsReported(t *testing.T) {
	overrun := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "overrun"}, []string{"pod", "device"})
	overrun.WithLabelValues("a", "gpu-0").Set(1)
	overrun.WithLabelValues("b", "gpu-0").Set(2)
	registry := prometheus.NewRegistry()
	registry.MustRegister(overrun)
	const named, anonymous = `overrun{device="gpu-0",pod="a"} 1 overrun{device="gpu-0",pod="b"} 2`, `overrun{device="gpu-0"} 2`

	for _, test := range []struct {
		token, sent, query, want string
		reported                 bool
	}{
		{"abc\n", "Bearer abc", "", named, false},
		{"abc", "", "", anonymous, true},
		{"abc", "Bearer abcd", "", anonymous, true},
		{"abc", "", "?anonymous=true", anonymous, false},
		{"", "Bearer ", "", anonymous, true},
		{"no file yet", "Bearer abc", "", anonymous, false},
		{"no file yet", "", "", anonymous, true},
		{"none needed", "", "", named, false},
	} {
		dir := t.TempDir()
		gate := &Gate{TokenFile: filepath.Join(dir, "token"), Mark: MarkBeside(filepath.Join(dir, "socket"))}
		switch test.token {
		case "none needed":
			gate.TokenFile = ""
		case "no file yet":
		default:
			must(t, os.WriteFile(gate.TokenFile, []byte(test.token), 0o600))
		}

		request, answer := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics"+test.query, nil), httptest.NewRecorder()
		request.Header.Set("Authorization", test.sent)
		gate.Handler(registry, registry, promhttp.HandlerOpts{}).ServeHTTP(answer, request)
		body, err := io.ReadAll(answer.Body)
		must(t, err)
		_, series, _ := strings.Cut(string(body), "gauge\n")
		if got := strings.Join(strings.Fields(series), " "); got != test.want || gate.Mark.IsSet(time.Now()) != test.reported {
			t.Errorf("%+v: got %s, and the mark is set: %t", test, got, gate.Mark.IsSet(time.Now()))
		}
		if gate.Mark.IsSet(time.Now().Add(11 * time.Minute)) {
			t.Errorf("%+v: the mark does not expire", test)
		}
	}
}

func TestOnlyAnEmptySecretGetsAToken(t *testing.T) {
	secret := &corev1.Secret{Namespace: "system", Name: "token", ResourceVersion: "1", Data: map[string][]byte{"token": []byte("mine")}}
	client, written := fake.NewClientset(secret), make(chan *corev1.Secret, 1)
	client.PrependReactor("update", "secrets", func(action clienttesting.Action) (bool, runtime.Object, error) {
		update, _ := action.(clienttesting.UpdateAction)
		got, _ := update.GetObject().(*corev1.Secret)
		written <- got
		return true, got, nil
	})

	s := Secret{Namespace: "system", Name: "token"}
	s.fill(t.Context(), client, secret)
	if len(written) > 0 {
		t.Fatal("a token was replaced")
	}

	secret.Data = nil
	must(t, client.Tracker().Update(corev1.SchemeGroupVersion.WithResource("secrets"), secret, "system"))
	defer s.KeepFilled(t.Context(), client)()
	if got := <-written; len(got.StringData["token"]) < 26 || got.ResourceVersion == "" {
		t.Errorf("want a long token for the version that was read, got %+v", got)
	}
}
