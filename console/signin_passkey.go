package console

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/protocol/webauthncose"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// credentialField holds the browser's PublicKeyCredential as JSON.
const credentialField = "credential"

var passkeyAlgorithms = []protocol.CredentialParameter{
	{Type: protocol.PublicKeyCredentialType, Algorithm: webauthncose.AlgES256},
	{Type: protocol.PublicKeyCredentialType, Algorithm: webauthncose.AlgEdDSA},
	{Type: protocol.PublicKeyCredentialType, Algorithm: webauthncose.AlgRS256},
}

var errPasskeyRefused = failure(http.StatusForbidden, "This passkey is not enrolled, was revoked or could not be verified. Ask a tenant admin for an invitation.")

func (r *request) respondJSON(v any) error {
	r.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(r.w).Encode(v) // fails only if the browser has gone
	return nil
}

// beginRegistration answers with the options of navigator.credentials.create. The user handle is
// the tenant followed by the human, so that a sign-in needs no name.
func (c *Console) beginRegistration(r *request, tenant, human nhi.ID, name string, exclude [][]byte) error {
	state := new(ceremony)
	c.beginCeremony(r, registrationCookie, state)
	options := protocol.PublicKeyCredentialCreationOptions{
		RelyingParty: protocol.RelyingPartyEntity{ID: c.origin.Hostname(), CredentialEntity: protocol.CredentialEntity{Name: "Creto"}},
		User: protocol.UserEntity{
			ID: protocol.URLEncodedBase64(slices.Concat(tenant[:], human[:])), DisplayName: name, CredentialEntity: protocol.CredentialEntity{Name: name},
		},
		Challenge: state.Challenge[:], Parameters: passkeyAlgorithms, Attestation: protocol.PreferNoAttestation,
		AuthenticatorSelection: protocol.AuthenticatorSelection{
			RequireResidentKey: new(true), ResidentKey: protocol.ResidentKeyRequirementRequired, UserVerification: protocol.VerificationRequired,
		},
	}
	for _, id := range exclude {
		options.CredentialExcludeList = append(options.CredentialExcludeList, protocol.CredentialDescriptor{Type: protocol.PublicKeyCredentialType, CredentialID: id})
	}
	return r.respondJSON(options)
}

// finishRegistration verifies the new passkey in the form.
func (c *Console) finishRegistration(r *request, tenant nhi.ID) (webauthn.Credential, error) {
	state, err := c.resumeCeremony(r, registrationCookie)
	if err != nil {
		return webauthn.Credential{}, err
	}
	credential, err := verifyRegistration([]byte(r.PostForm.Get(credentialField)), state.Challenge[:], c.origin)
	if err != nil {
		c.cfg.Logger.Debug("passkey registration was refused", "error", err)
		return credential, failure(http.StatusBadRequest,
			"The new passkey could not be verified. Create it at %s, on a device that checks your PIN, face or fingerprint.", c.origin)
	}
	return credential, nil
}

func verifyRegistration(response, challenge []byte, origin *url.URL) (credential webauthn.Credential, err error) {
	parsed, err := protocol.ParseCredentialCreationResponseBytes(response)
	if err != nil {
		return credential, err
	}
	const crossOrigin, verified, present = false, true, true
	_, err = parsed.Verify(base64.RawURLEncoding.EncodeToString(challenge), origin.Hostname(), []string{origin.String()}, nil, nil,
		protocol.TopOriginExplicitVerificationMode, crossOrigin, verified, present, nil, passkeyAlgorithms, protocol.AttestationPolicy{}, protocol.SignaturePolicy{})
	if err != nil {
		return credential, err
	}
	attested := parsed.Response.AttestationObject.AuthData.AttData
	key, err := webauthncose.ParsePublicKey(attested.CredentialPublicKey)
	if err != nil {
		return credential, err
	}
	credential = webauthn.Credential{ID: attested.CredentialID, Origin: origin.String()}
	switch key := key.(type) {
	case webauthncose.EC2PublicKeyData:
		const uncompressed = 4
		credential.Algorithm, credential.PublicKey = webauthn.Algorithm(key.Algorithm), slices.Concat([]byte{uncompressed}, key.XCoord, key.YCoord)
	case webauthncose.OKPPublicKeyData:
		credential.Algorithm, credential.PublicKey = webauthn.Algorithm(key.Algorithm), key.XCoord
	case webauthncose.RSAPublicKeyData:
		if exponent, err := webauthncose.ParseRSAPublicKeyDataExponent(&key); err != nil || exponent != 65537 {
			return credential, errors.New("the RSA exponent is not 65537")
		}
		credential.Algorithm, credential.PublicKey = webauthn.Algorithm(key.Algorithm), bytes.TrimLeft(key.Modulus, "\x00")
	}
	return credential, credential.Check()
}

// beginPasskeySignIn answers with the options of navigator.credentials.get.
func (c *Console) beginPasskeySignIn(r *request) error {
	state := new(ceremony)
	c.beginCeremony(r, assertionCookie, state)
	return r.respondJSON(protocol.PublicKeyCredentialRequestOptions{
		Challenge: state.Challenge[:], RelyingPartyID: c.origin.Hostname(), UserVerification: protocol.VerificationRequired,
	})
}

func (c *Console) finishPasskeySignIn(r *request) error {
	if err := r.parseForm(); err != nil {
		return err
	}
	state, err := c.resumeCeremony(r, assertionCookie)
	if err != nil {
		return err
	}
	var sent protocol.CredentialAssertionResponse
	const idSize = len(nhi.ID{})
	if json.Unmarshal([]byte(r.PostForm.Get(credentialField)), &sent) != nil || len(sent.AssertionResponse.UserHandle) != 2*idSize {
		return errPasskeyRefused
	}
	response := &sent.AssertionResponse
	tenant, human := nhi.ID(response.UserHandle[:idSize]), nhi.ID(response.UserHandle[idSize:])
	assertion := &webauthn.Assertion{
		CredentialID: sent.RawID, AuthenticatorData: response.AuthenticatorData, ClientData: response.ClientDataJSON, Signature: response.Signature,
	}
	var linked bool // to the identity provider, which alone can open their sessions
	err = c.readAnonymously(r, tenant, errPasskeyRefused, func(s *approvalapi.State) error {
		entry := people.Get(s.View, human)
		if !slices.ContainsFunc(entry.Passkeys, func(p people.Passkey) bool {
			return c.usable(p.Credential.Origin) && p.Verify(s.View, state.Challenge[:], assertion) == nil
		}) {
			return errPasskeyRefused
		}
		if linked = entry.Subject != (nhi.Digest{}); linked {
			_, err := emergencyPages{c}.emergencyActor(s, human)
			return err
		}
		return checkSignIn(s, human, state.Challenge)
	})
	if err != nil {
		return err
	}
	c.setCookie(r, assertionCookie, "", 0)
	if linked {
		return emergencyPages{c}.beginEmergency(r, tenant, human)
	}
	return c.startSession(r, tenant, kind.SessionBody{Human: human, Method: kind.SignInPasskey, Challenge: state.Challenge}, r.PostForm.Get("next"))
}

// usable reports whether a passkey that was enrolled at an origin works on this console.
func (c *Console) usable(origin string) bool {
	u, err := url.Parse(origin)
	return err == nil && u.Hostname() == c.origin.Hostname()
}
