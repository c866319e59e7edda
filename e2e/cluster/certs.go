package cluster

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/kubeconfig"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/pkiutil"
)

// keyKind is the kind of all keys: quick to make.
const keyKind = kubeadm.EncryptionAlgorithmECDSAP256

// authority is the cluster's certificate authority. Its own key is never written to disk.
type authority struct {
	certificate *x509.Certificate
	key         crypto.Signer
}

func newAuthority() (*authority, error) {
	certificate, key, err := pkiutil.NewCertificateAuthority(&pkiutil.CertConfig{
		CommonName: "apportion local cluster", EncryptionAlgorithm: keyKind,
	})
	if err != nil {
		return nil, fmt.Errorf("make the certificate authority: %w", err)
	}
	return &authority{certificate: certificate, key: key}, nil
}

// issue makes a key and its certificate. names are the DNS names and IP addresses of a
// server; a certificate without any is a client's.
func (a *authority) issue(subject pkix.Name, names ...string) (*x509.Certificate, crypto.Signer, error) {
	config := certutil.Config{CommonName: subject.CommonName, Organization: subject.Organization, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, name := range names {
		config.Usages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		if ip := net.ParseIP(name); ip != nil {
			config.AltNames.IPs = append(config.AltNames.IPs, ip)
		} else {
			config.AltNames.DNSNames = append(config.AltNames.DNSNames, name)
		}
	}
	certificate, key, err := pkiutil.NewCertAndKey(a.certificate, a.key, &pkiutil.CertConfig{Config: config, EncryptionAlgorithm: keyKind})
	if err != nil {
		return nil, nil, fmt.Errorf("make a certificate for %s: %w", subject.CommonName, err)
	}
	return certificate, key, nil
}

// write issues a certificate and writes it and its key to path.crt and path.key.
func (a *authority) write(path string, subject pkix.Name, names ...string) error {
	certificate, key, err := a.issue(subject, names...)
	if err != nil {
		return err
	}
	return pkiutil.WriteCertAndKey(filepath.Dir(path), filepath.Base(path), certificate, key)
}

// writeKubeconfig writes a kubeconfig for a new client certificate.
func (a *authority) writeKubeconfig(path, server string, subject pkix.Name) error {
	certificate, key, err := a.issue(subject)
	if err != nil {
		return err
	}
	encodedKey, keyErr := keyutil.MarshalPrivateKeyToPEM(key)
	encoded, certificateErr := certutil.EncodeCertificates(certificate)
	trusted, authorityErr := certutil.EncodeCertificates(a.certificate)
	if err := errors.Join(keyErr, certificateErr, authorityErr); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return kubeconfig.WriteToDisk(path, kubeconfig.CreateWithCerts(server, "apportion", subject.CommonName, trusted, encodedKey, encoded))
}
