package authz

import (
	"errors"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"
)

// verdict is what one set says. reasons are the matching forbids if there are
// any, otherwise the matching permits. Order is the evaluator's: sort before
// use.
type verdict struct {
	allow           bool
	reasons, errors []string
}

// cedarInput is a request in Cedar's form, built when the first policy needs it.
type cedarInput struct {
	req      *Request
	entities *entities
	request  cedar.Request
	lazy     *evaluation
}

// needsInterpreter reports whether a policy reads something other than the request's plain context.
func (in *cedarInput) needsInterpreter(p *policy) bool {
	return in.req.Arguments != nil || len(p.decimals) > 0
}

func (in *cedarInput) match(p *policy) (matched bool, err error) {
	if in.needsInterpreter(p) {
		if in.lazy == nil {
			in.lazy = newEvaluation(in.req)
		}
		return in.lazy.match(p)
	}
	if in.entities == nil {
		in.entities, in.request, _ = in.req.build()
	}
	_, diag := cedar.Authorize(p, in.entities, in.request)
	if len(diag.Errors) > 0 {
		return false, errors.New(diag.Errors[0].Message)
	}
	return len(diag.Reasons) > 0, nil
}

// evaluate gives the same verdict as cedar.Authorize over the whole set.
func (s *policySet) evaluate(sc scope, in *cedarInput) verdict {
	if len(s.policies) == 0 {
		return verdict{}
	}
	var permitBuf, forbidBuf [8]string
	permits, forbids := permitBuf[:0], forbidBuf[:0]
	var errs []string
	at := s.byActionAndResource(sc)
	s.principals.narrow(&at, sc.principals)
	for n := range at.all {
		p := &s.policies[n]
		// The index has almost settled the scope, so the conditions are the better first filter.
		matched, ok := false, false
		if !in.needsInterpreter(p) {
			matched, ok = p.conditions(in.req)
		}
		if ok && !matched || !p.principal.covers(sc.principals) || !p.action.covers(sc.actions) || !p.resource.covers(sc.resources) {
			continue
		}
		var err error
		if !ok {
			matched, err = in.match(p)
		}
		switch {
		case err != nil:
			errs = append(errs, string(p.id))
		case matched && isForbid(p):
			forbids = append(forbids, string(p.id))
		case matched:
			permits = append(permits, string(p.id))
		}
	}
	if len(forbids) > 0 {
		return verdict{reasons: append([]string(nil), forbids...), errors: errs}
	}
	return verdict{allow: len(permits) > 0, reasons: append([]string(nil), permits...), errors: errs}
}

// newScope lists the entities of a request in buf, which may be nil.
func newScope(r *Request, buf []types.EntityUID) scope {
	buf = appendFamily(buf, r.PrincipalType, r.Principal, TypeGroup, r.Groups)
	actions := len(buf)
	buf = appendActionFamily(buf, r.Action)
	resources := len(buf)
	buf = appendFamily(buf, r.ResourceType, r.Resource, TypeAccount, r.Accounts)
	return scope{principals: buf[:actions], actions: buf[actions:resources], resources: buf[resources:]}
}

func appendFamily(family []types.EntityUID, typ, id string, parentType types.EntityType, parents []string) []types.EntityUID {
	family = append(family, types.NewEntityUID(types.EntityType(typ), types.String(id)))
	for _, p := range parents {
		family = append(family, types.NewEntityUID(parentType, types.String(p)))
	}
	return family
}
