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
	var erasable bool
	var original []byte
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) (err error) {
		if original, _, err = state.Arguments(body.Ballots[0].Request); err == nil {
			a, _ := oversight.GetApproval(state.View, body.Ballots[0].Request)
			erasable = a.Action.Erasable()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	text := []byte(r.PostForm.Get("parameters"))
	if !erasable {
		body.Parameters, err = kind.CanonicalParameters(text)
	} else if len(text) == 0 {
		err = errors.New("enter the parameters as a JSON object")
	} else if text, err = kind.CanonicalArguments(text); err == nil && bytes.Equal(text, original) {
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
