package certs

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Step is one step of a CA replacement. Its value is the kind of the event that an admin signs.
type Step string

// The steps, in order. Each is about the new root.
const (
	Add      Step = "ca.add"      // trust it
	Activate Step = "ca.activate" // issue every certificate from it
	Retire   Step = "ca.retire"   // trust no other root
)

// Command returns the step's name in the CLI.
func (s Step) Command() string { return strings.TrimPrefix(string(s), "ca.") }

// Bundle returns a trust bundle as it is after the step.
func (s Step) Bundle(before *spiffe.Bundle, root *x509.Certificate) (*spiffe.Bundle, error) {
	if s == Retire {
		return spiffe.NewBundle(before.TrustDomain(), root)
	}
	return before.With(root)
}

// Missing says why a member has not completed the step for the root with this fingerprint. It
// returns "" if the member has.
func (s Step) Missing(m *cretov1.MemberTrust, root string) string {
	switch {
	case m.GetProblem() != "":
		return m.GetProblem()
	case !slices.Contains(m.GetRoots(), root):
		return "does not trust the new CA"
	case s == Add:
		return ""
	case m.GetCa() != "" && m.GetCa() != root:
		return "holds the old CA"
	case m.GetIssuer() != root:
		return "has a certificate from the old CA"
	case s == Retire && len(m.GetRoots()) > 1:
		return "still trusts the old CA"
	}
	return ""
}

// Previous returns the step that every member must have completed first, or "" for Add.
func (s Step) Previous() Step {
	return map[Step]Step{Activate: Add, Retire: Activate}[s]
}

// Next returns the first step that a reachable member has not completed, or Retire if there is none.
func Next(members []*cretov1.MemberTrust, root string) Step {
	for _, s := range []Step{Add, Activate} {
		if len(s.Pending(members, root, true)) > 0 {
			return s
		}
	}
	return Retire
}

// Newest returns the root that was created last. roots must not be empty.
func Newest(roots []*x509.Certificate) *x509.Certificate {
	newest := roots[0]
	for _, root := range roots {
		if !Older(root, newest) {
			newest = root
		}
	}
	return newest
}

// Older reports whether root a was created before root b.
func Older(a, b *x509.Certificate) bool { return a.NotBefore.Before(b.NotBefore) }

// Pending describes the members that have not completed the step. With skipUnknown, it leaves out
// those whose state is unknown.
func (s Step) Pending(members []*cretov1.MemberTrust, root string, skipUnknown bool) []string {
	var pending []string
	for _, m := range members {
		if why := s.Missing(m, root); why != "" && !(skipUnknown && m.GetProblem() != "") {
			pending = append(pending, "node "+m.GetNodeId()+" "+why)
		}
	}
	return pending
}

// Fingerprint returns the SHA-256 hash of a certificate in hexadecimal.
func Fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:])
}

// EncodePEM returns a certificate in PEM.
func EncodePEM(cert *x509.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})
}

// SignedBy reports whether root signed the certificate.
func SignedBy(cert, root *x509.Certificate) bool { return cert.CheckSignatureFrom(root) == nil }

// Describe returns the state of a member that has this certificate and bundle.
func Describe(cert *x509.Certificate, bundle *spiffe.Bundle) *cretov1.MemberTrust {
	t := &cretov1.MemberTrust{ExpiresNs: cert.NotAfter.UnixNano()}
	for _, root := range bundle.Roots() {
		t.Roots = append(t.Roots, Fingerprint(root))
		if SignedBy(cert, root) {
			t.Issuer = Fingerprint(root)
		}
	}
	return t
}

// Outdated reports whether a member should renew to get the roots and the issuer of these nodes. It
// waits until all nodes that hold the CA agree, because a renewal can come from any of them.
func Outdated(own *cretov1.MemberTrust, nodes []*cretov1.MemberTrust) bool {
	sameRoots := func(a, b *cretov1.MemberTrust) bool {
		return slices.Equal(slices.Sorted(slices.Values(a.GetRoots())), slices.Sorted(slices.Values(b.GetRoots())))
	}
	var holder *cretov1.MemberTrust
	for _, n := range nodes {
		if n.GetCa() == "" {
			continue
		}
		if holder != nil && (n.GetCa() != holder.GetCa() || !sameRoots(n, holder)) {
			return false
		}
		holder = n
	}
	return holder != nil && (own.GetIssuer() != holder.GetCa() || !sameRoots(own, holder))
}
