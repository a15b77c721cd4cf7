package protocol

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
)

// IsSecurityKey reports whether TLS or Mechanism reads a setting.
func IsSecurityKey(name string) bool {
	return name == "security.protocol" || strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.")
}

// Mechanism returns the SASL mechanism, or "" without SASL.
func Mechanism(config map[string]string) string {
	if !strings.HasPrefix(strings.ToUpper(config["security.protocol"]), "SASL") {
		return ""
	}
	return config["sasl.mechanism"]
}

// TLS returns the TLS configuration, or nil without TLS.
func TLS(config map[string]string) *tls.Config {
	if !strings.HasSuffix(strings.ToUpper(config["security.protocol"]), "SSL") {
		return nil
	}
	secure := &tls.Config{}
	if trusted := config["ssl.truststore.certificates"]; trusted != "" {
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM([]byte(trusted)) {
			panic(Invalid("ssl.truststore.certificates has no certificate"))
		}
	}
	if key := config["ssl.keystore.key"]; key != "" {
		identity, err := tls.X509KeyPair([]byte(config["ssl.keystore.certificate.chain"]), []byte(key))
		if err != nil {
			panic(Invalid("ssl.keystore.key: " + err.Error()))
		}
		secure.Certificates = []tls.Certificate{identity}
	}
	if algorithm, isSet := config["ssl.endpoint.identification.algorithm"]; isSet && algorithm == "" {
		// Go cannot skip the host name alone, so the chain is verified here.
		secure.InsecureSkipVerify = true
		secure.VerifyConnection = func(state tls.ConnectionState) error {
			chain := x509.VerifyOptions{Roots: secure.RootCAs, Intermediates: x509.NewCertPool()}
			for _, certificate := range state.PeerCertificates[1:] {
				chain.Intermediates.AddCert(certificate)
			}
			_, err := state.PeerCertificates[0].Verify(chain)
			return err
		}
	}
	return secure
}
