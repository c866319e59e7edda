package admission

import (
	"testing"
	"time"
)

// The Secret's names are frozen here. It has no sample, which would put private keys in the repository.
func TestAReleasedSecretLoadsWhole(t *testing.T) {
	i := issuer{name: "webhook.example.svc", lifetime: time.Hour}
	p, err := i.create(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	data := map[string][]byte{"tls.crt": p.certificate, "tls.key": p.key, "previous.crt": p.certificate, "previous.key": p.key}
	if got := len(i.parse(data)); got != 2 {
		t.Errorf("got %d certificates, want 2", got)
	}
}
