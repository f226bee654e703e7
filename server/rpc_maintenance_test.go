package server

import (
	"errors"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckVoterLevels(t *testing.T) {
	old, upgraded, down := &cretov1.VoterLevel{SupportedLevel: 3}, &cretov1.VoterLevel{SupportedLevel: 4}, &cretov1.VoterLevel{Error: "timeout"}
	if err := checkVoterLevels([]*cretov1.VoterLevel{upgraded, upgraded}, 4); err != nil {
		t.Error(err)
	}
	for want, voters := range map[string][]*cretov1.VoterLevel{
		"already at feature level 3, the highest that its nodes": {old, old},
		"the highest that its responding nodes":                  {old, down},
		"not every voter supports level 4":                       {upgraded, old},
	} {
		e, ok := errors.AsType[*Error](checkVoterLevels(voters, 4))
		if !ok || e.Kind != KindConflict || !strings.Contains(e.Message, want) || strings.Contains(e.Hint, "remove") {
			t.Errorf("got %+v, want a conflict with %q", e, want)
		}
	}
}
