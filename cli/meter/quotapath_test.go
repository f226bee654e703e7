package meter

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestParseQuotaPath(t *testing.T) {
	root, team, bot := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	accounts := map[string]nhi.ID{"/": root, "team": team, "team/bot": bot, "team/calls/day": {4}}
	resolve := func(_ context.Context, text string) (nhi.ID, error) {
		if id, ok := accounts[text]; ok {
			return id, nil
		}
		if text == "team/twin" {
			return nhi.ID{}, exit.UsageError(errors.New("ambiguous"))
		}
		return nhi.ID{}, exit.LocalError(&names.NotFoundError{Kind: names.Account, Name: text})
	}
	for text, want := range map[string]quotaPath{
		"/":                      {root, "", 0},
		"/tokens/day":            {root, "tokens", kind.Day},
		"//tokens/day":           {root, "tokens", kind.Day},
		"team/tokens":            {team, "tokens", 0},
		"team/calls/day":         {team, "calls", kind.Day},
		"team/bot":               {bot, "", 0},
		"team/bot/tokens":        {bot, "tokens", 0},
		"team/bot/tokens/day":    {bot, "tokens", kind.Day},
		bot.String() + "/tokens": {bot, "tokens", 0},
	} {
		if got, err := parseQuotaPath(t.Context(), resolve, text); err != nil || got != want {
			t.Errorf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"":                        "is not ACCOUNT/METER/PERIOD",
		"team/twin":               "ambiguous",
		"team/x/tokens/day":       `account "team/x"`,
		"team/tokens/year":        `invalid period "year"`,
		"team/To kens/day":        "invalid meter name",
		bot.String() + "/a/b/day": bot.String() + "/a",
	} {
		if _, err := parseQuotaPath(t.Context(), resolve, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
