package notify

import (
	"crypto/hmac"
	_ "embed"
	"encoding/base32"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// EmailRoute is the pattern of the page on which a person enters a code from a mail.
const EmailRoute = "/hooks/email/{tenant}/{channel}/{request}/{human}"

// crockford is the base 32 alphabet without I, L, O and U.
var crockford = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ")

// decisionCode returns 80 bits, which are too many to guess without a limit on attempts. Changing the
// person's address or replacing the channel invalidates the code.
func (e *endpoint) decisionCode(r *request, to recipient) string {
	code := crockford.EncodeToString(e.mac("code", string(r.RequestDigest[:]), to.id.String(), to.address)[:10])
	return code[:4] + "-" + code[4:8] + "-" + code[8:12] + "-" + code[12:]
}

func normalizeCode(code string) []byte {
	return []byte(strings.NewReplacer("-", "", " ", "", "O", "0", "I", "1", "L", "1").Replace(strings.ToUpper(code)))
}

//go:embed emailpage.html
var emailPageText string

var emailTemplate = template.Must(template.New("").Funcs(template.FuncMap{"text": display.Text}).Parse(emailPageText))

// emailPage asks for the code, shows the action, or shows the result.
type emailPage struct {
	Title, Error, Result string

	Code, Revision    string
	Reason            string // the approver's, kept if the decision is refused
	Summary           display.Summary
	Parameters        []display.Parameter
	Erased            bool // the parameters
	Facts, AgentTexts []fact
}

// Layout writes a page with trusted HTML content.
type Layout func(w http.ResponseWriter, r *http.Request, title string, status int, content template.HTML)

// EmailHandler returns the handler of EmailRoute. The link holds no secret, so a mail scanner that
// opens it or submits its form learns and decides nothing.
func (s *Service) EmailHandler(layout Layout) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		page, code := emailPage{Title: "Enter your code"}, http.StatusOK
		if r.Method == http.MethodPost {
			if err := s.emailDecision(w, r, &page); errors.Is(err, errUnauthorized) {
				code, page.Error = http.StatusForbidden, "The code does not match this link. Check it against the mail."
			} else if err != nil {
				code, page.Error = s.explain(err)
				page.Error = "Your decision did not count: " + page.Error + "."
			}
		}
		var content strings.Builder
		if err := emailTemplate.Execute(&content, page); err != nil {
			http.Error(w, "cannot render the page", http.StatusInternalServerError)
			return
		}
		layout(w, r, page.Title, code, template.HTML(content.String()))
	})
}

func (s *Service) emailDecision(w http.ResponseWriter, r *http.Request, page *emailPage) error {
	body, err := readBody(w, r)
	if err != nil {
		return err
	}
	form, formErr := url.ParseQuery(string(body))
	id, idErr := strconv.ParseUint(r.PathValue("request"), 10, 64)
	human, humanErr := nhi.ParseID(r.PathValue("human"))
	if errors.Join(formErr, idErr, humanErr) != nil {
		return errUnauthorized
	}
	var e *endpoint
	var req *request
	err = s.withEndpoint(r, channel.Email, func(state *approvalapi.State, found *endpoint) (err error) {
		e = found
		entry, ok := state.Approver(human)
		if req, err = readRequest(state, id); err != nil || !ok || entry.GetStatus() != "active" {
			return errUnauthorized
		}
		if !hmac.Equal(normalizeCode(form.Get("code")), normalizeCode(e.decisionCode(req, recipient{id: human, address: bareAddress(entry.GetEmail())}))) {
			return errUnauthorized
		}
		return nil
	})
	if err != nil {
		return err
	}
	page.Title = req.title()
	v := &vote{ballot: req.Ballot(), choice: choices[form.Get("decision")], by: kind.Actor{Human: human, Assurance: kind.AssuranceEmail, Channel: e.name}}
	if !parseDigest(&v.ballot.Revision, form.Get("revision")) {
		return errUnauthorized
	}
	v.reason = strings.TrimSpace(strings.ReplaceAll(form.Get("reason"), "\r\n", "\n"))
	page.Reason = v.reason
	switch {
	case !req.pending():
		page.Result = req.outcome()
	case v.repeats(req):
		page.Result = confirmation(req.State)
	case v.choice == 0:
		page.show(req, form.Get("code"))
	case len(v.reason) > maxReason:
		page.show(req, form.Get("code"))
		return &httpError{http.StatusBadRequest, fmt.Sprintf("the reason is longer than %d bytes", maxReason)}
	default:
		state, err := s.cast(r.Context(), e.tenant, v)
		if err != nil {
			page.show(req, form.Get("code"))
			return err
		}
		page.Result = confirmation(state)
	}
	return nil
}

func (p *emailPage) show(r *request, code string) {
	p.Code, p.Revision, p.Facts, p.Summary = code, revisionText(r), r.facts(), r.summary
	if warning := r.RestoreWarning(); warning != "" {
		p.Summary.Warnings = append([]string{warning}, p.Summary.Warnings...)
	}
	if p.Erased = r.erased(); !p.Erased {
		p.Parameters = display.Parameters(r.parameters())
	}
	for _, f := range []fact{{"Agent's reasoning", r.detail.GetReason()}, {"Agent's comment", r.agentComment()}} {
		if f.Value != "" {
			p.AgentTexts = append(p.AgentTexts, f)
		}
	}
}
