package kind

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

func FuzzDecode(f *testing.F) {
	id, digest := nhi.ID{1}, nhi.Digest{1}
	for _, b := range []Body{
		&RulesBody{Rules: []Rule{{Group: "g", Account: id, Actions: []string{"inference.*"}}}, InferenceURL: "https://llm.example.com/v1"},
		&PersonBody{Human: id, Subject: digest, Rule: "g", Groups: []string{"a", "b"}},
		&AgentBody{Human: id, Agent: id, Account: id},
		&TokenBody{Human: id, Agent: id, Token: digest, Provider: "https://id.example.com", Device: true},
		&SignOutBody{Token: digest},
		&GroupRolesBody{Groups: []GroupRole{{Group: "g", Roles: []roles.Role{roles.Finance}}}},
		&RoleTokenBody{Human: id, Token: digest, Roles: roles.Reading.Roles()},
	} {
		raw, err := Encode(b)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b.Kind(), raw)
	}
	f.Fuzz(func(t *testing.T, kind string, raw []byte) {
		b, err := Decode(kind, raw)
		if err != nil {
			return
		}
		if again, err := Encode(b); err != nil || !bytes.Equal(again, raw) {
			t.Errorf("got %x and %v, want %x", again, err, raw)
		}
	})
}
