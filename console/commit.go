package console

import (
	"crypto/rand"
	"encoding/json"
	"net/http"

	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/kind"
)

// A form that a passkey signs is posted twice, possibly to different nodes. The first post has the
// field passkey=prepare and returns a passkeyPrompt. The second has the same fields, with a
// passkeyAnswer in passkey. The handler builds the act from the form both times, so a form that
// changed in between fails the ledger's check of the assertion.
const (
	passkeyField   = "passkey"
	passkeyPrepare = "prepare"
)

// passkeyState is the part of a signed act that does not come from the form.
type passkeyState struct {
	Previous uint64 `json:"previous,string"`
	NotAfter int64  `json:"not_after,string"`
	Nonce    []byte `json:"nonce"`
	Salt     []byte `json:"salt"`           // of each addendum in turn
	Plan     string `json:"plan,omitempty"` // a sealedProposal
}

type passkeyPrompt struct {
	Challenge   []byte       `json:"challenge"`
	Credentials [][]byte     `json:"credentials"`
	State       passkeyState `json:"state"`
}

type passkeyAnswer struct {
	State     passkeyState       `json:"state"`
	Assertion webauthn.Assertion `json:"assertion"`
}

// passkeyAnswer returns nil if the form has no answer.
func (r *request) passkeyAnswer() (*passkeyAnswer, error) {
	value := r.PostForm.Get(passkeyField)
	if value == "" || value == passkeyPrepare {
		return nil, nil
	}
	answer := new(passkeyAnswer)
	if json.Unmarshal([]byte(value), answer) != nil {
		return nil, failure(http.StatusBadRequest, "The passkey's response is malformed. Reload the page and try again.")
	}
	return answer, nil
}

// addendum returns the act's next addendum and its digest, or neither if text is empty. Each addendum
// has its own salt, which is the same in both posts of a signed form.
func (r *request) addendum(text string) ([]nhi.Addendum, nhi.Digest) {
	if text == "" {
		return nil, nhi.Digest{}
	}
	a := nhi.Addendum{Data: []byte(text)}
	rand.Read(a.Salt[:])                               // never fails
	if answer, _ := r.passkeyAnswer(); answer != nil { // commit reports a malformed answer
		salts := answer.State.Salt
		copy(a.Salt[:], salts[min(len(r.salt), len(salts)):])
	}
	r.salt = append(r.salt, a.Salt[:]...)
	return []nhi.Addendum{a}, nhi.AddendumDigest(a)
}

func (c *Console) preparePrompt(r *request, act kind.Act) (*passkeyPrompt, error) {
	challenge, err := c.cfg.Approvals.PreparePasskey(r.Context(), r.Tenant, r.Human, act)
	if err != nil {
		return nil, err
	}
	by := act.Actor()
	return &passkeyPrompt{challenge, r.passkeys, passkeyState{Previous: by.Previous, NotAfter: by.NotAfter, Nonce: by.Nonce[:], Salt: r.salt}}, nil
}

// sendPrompt answers the first post of a signed form, and returns errResponded.
func (r *request) sendPrompt(prompt *passkeyPrompt) error {
	r.w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(r.w).Encode(prompt) // fails only if the browser has gone
	return errResponded
}

// commit records an act of the signed-in person, with a passkey's assurance if the form has an
// assertion and with the session's otherwise. After the first post of a signed form it returns
// errResponded, which the handler must return like any other error.
func (c *Console) commit(r *request, act kind.Act, addenda ...nhi.Addendum) (edge.Result, error) {
	if r.PostForm.Get(passkeyField) == passkeyPrepare {
		prompt, err := c.preparePrompt(r, act)
		if err != nil {
			return edge.Result{}, err
		}
		return edge.Result{}, r.sendPrompt(prompt)
	}
	answer, err := r.passkeyAnswer()
	if err != nil {
		return edge.Result{}, err
	}
	by := act.Actor()
	*by = kind.Actor{Human: r.Human, Assurance: kind.AssuranceSession}
	if answer != nil {
		by.Assurance, by.Assertion = kind.AssurancePasskey, answer.Assertion
		by.Previous, by.NotAfter = answer.State.Previous, answer.State.NotAfter
		copy(by.Nonce[:], answer.State.Nonce)
	}
	return c.cfg.Approvals.Relay(r.Context(), r.Tenant, act, addenda...)
}
