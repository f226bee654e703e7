package console

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf16"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// suggest puts the form's parameters into an edit, in the form that the request's action has. It
// returns the addendum of erasable ones.
func (c *Console) suggest(r *request, body *kind.DecideBody) (addenda []nhi.Addendum, err error) {
	var erasable, unchanged bool
	text := []byte(r.PostForm.Get("parameters"))
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		a, ok := oversight.GetApproval(state.View, body.Ballots[0].Request)
		if !ok {
			return failure(http.StatusNotFound, "%s", sentence(oversight.ErrNoApproval.Error()))
		}
		erasable = a.Action.Erasable()
		if canonical, err := kind.CanonicalArguments(text); err == nil && len(text) > 0 {
			text, unchanged = state.KeepCredentials(a, canonical), bytes.Equal(canonical, state.Arguments(a.ID, &a.Action))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !erasable {
		body.Parameters, err = kind.CanonicalParameters(text)
	} else if len(text) == 0 {
		err = errors.New("enter the parameters as a JSON object")
	} else if text, err = kind.CanonicalArguments(text); unchanged {
		err = errors.New("the suggested parameters equal the request's; change them, or approve the request")
	} else {
		addenda, body.Arguments = r.addendum(string(text))
	}
	if err != nil {
		return nil, failure(http.StatusBadRequest, "%s", sentence(err.Error()))
	}
	return addenda, nil
}

// editableJSON returns the same JSON value with invisible characters escaped, for a text area.
func editableJSON(value []byte) string {
	var b strings.Builder
	for _, r := range display.Indent(value) {
		if !display.Invisible(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
