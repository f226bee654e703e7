package approval

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
)

// Why a summary lacks erasable arguments.
const (
	ArgumentsErased   = "erased"
	ArgumentsLost     = "lost"     // missing, and the cluster was restored after they were written
	ArgumentsMasked   = "masked"   // they have a credential, and the file has an unproved copy
	ArgumentsWithheld = "withheld" // a suggestion for missing arguments, or those of a plain proof
)

// arguments returns the digest of a request's erasable arguments or of suggested ones, or else zero.
func (r *record) arguments() nhi.Digest {
	switch b := r.body.(type) {
	case *kind.RequestBody:
		if !r.linked {
			return b.Action.Arguments
		}
	case *kind.DecideBody:
		return b.Arguments
	}
	return nhi.Digest{}
}

// addendum returns the data of the entry's addendum with a digest.
func (r *record) addendum(digest nhi.Digest) (data []byte, ok bool) {
	for _, a := range r.Entry.Addenda {
		if nhi.AddendumDigest(a) == digest {
			return a.Data, true
		}
	}
	return nil, false
}

// lacksArguments reports whether the leaf names erasable arguments of which its entry has neither
// the original nor a masked copy.
func (r *record) lacksArguments() bool {
	if r.arguments() == (nhi.Digest{}) || r.MaskedArguments != nil {
		return false
	}
	_, ok := r.addendum(r.arguments())
	return !ok
}

// reason returns the digest of the agent's reason for a request, or else zero.
func (r *record) reason() nhi.Digest {
	if b, ok := r.body.(*kind.RequestBody); ok && !r.linked {
		return b.Reasoning
	}
	return nhi.Digest{}
}

// checkMasked requires that each masked copy has a mask, and replaces an addendum that the entry lacks.
func (r *record) checkMasked() error {
	replaces := func(masked []byte, digest nhi.Digest) bool {
		_, present := r.addendum(digest)
		return masked == nil || digest != nhi.Digest{} && !present && mark.In(masked)
	}
	if !replaces(r.MaskedArguments, r.arguments()) || !replaces(r.MaskedReason, r.reason()) || r.MaskedArguments != nil && !json.Valid(r.MaskedArguments) {
		return fmt.Errorf("%s has a masked copy that replaces nothing", r)
	}
	return nil
}

// allowed reports whether the leaf is the record of an action that needed no approval.
func (r *record) allowed() bool {
	if r.Kind != kind.Request {
		return false
	}
	opened, err := kind.DecodeOpened(r.Detail)
	return err == nil && opened.Claimed != nil
}

// expiresArguments reports whether a retention setting limits how long allowed actions keep their arguments.
func expiresArguments(b *ledgerbody.RetentionBody) bool {
	return slices.ContainsFunc(b.Classes, func(c ledgerbody.ClassDays) bool { return c.Class == ledgerbody.RetainArguments && c.Days != 0 })
}

// usesSuggestionOf reports whether a request uses the arguments that were suggested for another.
func (r *record) usesSuggestionOf(other *record) bool {
	b, ok := r.body.(*kind.RequestBody)
	return ok && b.Action.Erasable() && b.Supersedes == other.Index
}

// erasesWithRequest reports whether the erasure of an erasable request also covers the leaf.
func (r *record) erasesWithRequest() bool {
	return r.Kind == kind.Request || r.Kind == kind.Comment || r.arguments() != nhi.Digest{}
}

// erasedWithRequest reports whether the file proves the erasure of the request's arguments, or of
// those of a request that a series of edits links it to.
func (v *verifier) erasedWithRequest() bool {
	request := v.leaf(v.file.Request, kind.Request)
	if request == nil || request.arguments() == (nhi.Digest{}) {
		return false
	}
	series, found := []*record{request}, false
	for i := 0; i < len(series); i++ {
		for _, r := range v.records {
			if r.linked && !slices.Contains(series, r) && (r.usesSuggestionOf(series[i]) || series[i].usesSuggestionOf(r)) {
				series = append(series, r)
			}
		}
		found = v.erasedDirectly(series[i]) || found
	}
	for _, r := range series {
		r.used = r.used || found
	}
	return found
}

// argumentsOf returns the erasable arguments that checkArguments has verified, or why they are missing.
func (v *verifier) argumentsOf(r *record) (data []byte, missing string) {
	if data, ok := r.addendum(r.arguments()); ok || r.arguments() == (nhi.Digest{}) {
		return data, ""
	}
	switch {
	case r.MaskedArguments != nil:
		return nil, ArgumentsMasked
	case v.erased(r):
		return nil, ArgumentsErased
	case v.lost(r):
		return nil, ArgumentsLost
	}
	return nil, ArgumentsWithheld
}

// checkArguments requires the erasable arguments of the request and of suggestions, or the reason
// for their absence. checkTexts has compared those that are present with their digests.
func (v *verifier) checkArguments() (string, error) {
	for _, r := range v.records {
		if r.arguments() == (nhi.Digest{}) {
			continue
		}
		data, missing := v.argumentsOf(r)
		if missing == ArgumentsWithheld && (r == v.request || !v.request.lacksArguments()) {
			return "", fmt.Errorf("the arguments of %s are missing, and no leaf shows that they were erased", r)
		}
		if canonical, err := kind.CanonicalArguments(data); missing == "" && (err != nil || !bytes.Equal(canonical, data)) {
			return "", fmt.Errorf("the arguments of %s are not canonical JSON", r)
		}
	}
	action := &v.summary.Action
	switch action.Parameters, action.ArgumentsMissing = v.argumentsOf(v.request); action.ArgumentsMissing {
	case ArgumentsMasked:
		action.MaskedParameters = v.request.MaskedArguments
		return "", container.Skip("the arguments are withheld; the file has a masked copy, which nothing proves")
	case ArgumentsErased:
		return "the arguments were erased; the request has only their salted digest", nil
	case ArgumentsLost:
		v.textsLost = true
		return "the arguments are missing since a restore; the request has only their salted digest", nil
	}
	return fmt.Sprintf("%d bytes match the digest in the request", len(action.Parameters)), nil
}

// matchesStanding reports whether a standing grant covers the action, as far as the file shows.
func (v *verifier) matchesStanding(b *kind.StandingBody) bool {
	switch {
	case !v.action.Erasable():
		return b.Matches(v.action)
	case v.summary.Action.ArgumentsMissing != "":
		unconditional := *b
		unconditional.Equal, unconditional.AtMost = nil, nil
		return unconditional.Matches(v.action)
	}
	return b.MatchesArguments(v.action, v.summary.Action.Parameters)
}
