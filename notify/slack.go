package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/slack-go/slack"
	"github.com/slack-go/slack/slackutilsx"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxSlackText stays below Slack's limits of 2,000 characters for a field and 3,000 for a section.
const maxSlackText = 1900

const methodOpen = "apps.connections.open"

func (e *endpoint) slackAPI() string {
	return strings.TrimSuffix(cmp.Or(e.Settings.APIURL, channel.SlackAPI), "/") + "/"
}

func (s *Service) slackClient(e *endpoint) *slack.Client {
	return slack.New(e.Secrets.BotToken, slack.OptionHTTPClient(s.http), slack.OptionAPIURL(e.slackAPI()))
}

// sendSlack posts one card per request and updates it on every later notice. People who must act
// again are mentioned in its thread. A receipt is "CONVERSATION TS".
func (s *Service) sendSlack(ctx context.Context, e *endpoint, n *notice) (report outbox.Report, err error) {
	api := s.slackClient(e)
	post := func(conversation string, options ...slack.MsgOption) (receipt string, err error) {
		conversation, ts, err := api.PostMessageContext(ctx, conversation, append(options, slack.MsgOptionDisableLinkUnfurl(), slack.MsgOptionDisableMediaUnfurl())...)
		if err != nil {
			return "", slackError("chat.postMessage", err)
		}
		return conversation + " " + ts, nil
	}
	if n.Message.Topic == outbox.KindTest {
		if err := s.testSlackSetup(ctx, e); err != nil {
			return report, err
		}
	}
	if n.request == nil {
		blocks := []slack.Block{slack.NewHeaderBlock(plain(n.title)), section(n.summary)}
		for _, paragraph := range n.details {
			blocks = append(blocks, section(paragraph))
		}
		_, err := post(e.Settings.Conversation, slack.MsgOptionText(n.title, true), slack.MsgOptionBlocks(blocks...))
		return report, err
	}
	calls := !n.obsolete() && (asksForVotes(n.Message.Topic) || n.Message.Topic == oversight.TopicBreakGlass)
	// The buttons of an older card still work after these topics, so the mention need not wait for it.
	urgent := calls && (n.Message.Topic == oversight.TopicEscalated || n.Message.Topic == oversight.TopicReminded)
	var conversation, thread string
	for _, receipt := range n.Receipts {
		c, ts, _ := strings.Cut(receipt, " ")
		_, _, _, err := api.UpdateMessageContext(ctx, c, ts, card(n.request, ""))
		if err == nil || urgent && isRateLimit(err) {
			conversation, thread = c, ts
		} else if !slices.Contains([]string{"message_not_found", "cant_update_message", "edit_window_closed", "channel_not_found"}, slackCode(err)) {
			return report, slackError("chat.update", err)
		}
	}
	switch call := strings.TrimSpace(mentions(n.people) + " " + n.summary); {
	case !calls:
		report.Skipped = thread == ""
	case thread == "":
		report.Receipt, err = post(e.Settings.Conversation, card(n.request, call))
	default:
		_, err = post(conversation, slack.MsgOptionText(call, false), slack.MsgOptionTS(thread))
	}
	return report, err
}

// testSlackSetup checks what clicks need, which a delivered message does not show.
func (s *Service) testSlackSetup(ctx context.Context, e *endpoint) (err error) {
	if e.Settings.Organization != "" {
		err = s.testOrganization(ctx, e)
	}
	if err == nil && e.Settings.SocketMode {
		err = s.testSocket(ctx, e)
	}
	return err
}

func mentions(people []person) string {
	var users []string
	for _, p := range people {
		if channel.IsSlackID(p.GetSlackUser(), "UW") && len(users) < 2*kind.MaxEligible {
			users = append(users, "<@"+p.GetSlackUser()+">")
		}
	}
	return strings.Join(users, " ")
}

// escapeSlack escapes &, < and >, and cuts the result to maxSlackText characters. Slack decodes these
// three entities in every text object, so an unescaped "&lt;" would be shown as "<".
func escapeSlack(text string) (escaped string, whole bool) {
	escaped = slackutilsx.EscapeMessage(text)
	if utf8.RuneCountInString(escaped) <= maxSlackText {
		return escaped, true
	}
	escaped = string([]rune(escaped)[:maxSlackText])
	if i := strings.LastIndexByte(escaped, '&'); i > strings.LastIndexByte(escaped, ';') {
		escaped = escaped[:i]
	}
	return escaped + "… (truncated)", false
}

func isCut(text string) bool {
	_, whole := escapeSlack(text)
	return !whole
}

// plain returns text in which Slack interprets no markup, mention, link syntax or emoji code.
func plain(text string) *slack.TextBlockObject {
	escaped, _ := escapeSlack(text)
	return slack.NewTextBlockObject(slack.PlainTextType, escaped, false, false)
}

// expanded keeps Slack from folding a section behind "see more".
var expanded = slack.SectionBlockOptionExpand(true)

func section(text string) slack.Block { return slack.NewSectionBlock(plain(text), nil, nil, expanded) }

// slackParameters returns an action's parameters for a card. If they do not fit, it abbreviates each
// one, so that a long value does not hide those after it.
func slackParameters(object []byte) (text string, whole bool) {
	if len(object) <= utf8.UTFMax*maxSlackText {
		if text = "Parameters: " + display.Line(string(object)); !isCut(text) {
			return text, true
		}
	}
	text = fmt.Sprintf("Parameters (truncated; %d bytes in all):", len(object))
	for _, line := range display.Abbreviate(object) {
		text += "\n" + display.Line(line)
	}
	return text, false
}

// card shows a request. call is trusted markup; everything else is plain text.
func card(r *request, call string) slack.MsgOption {
	blocks := []slack.Block{slack.NewHeaderBlock(plain(r.title()))}
	if call != "" {
		blocks = append(blocks, slack.NewSectionBlock(slack.NewTextBlockObject(slack.MarkdownType, call, false, true), nil, nil))
	}
	blocks = append(blocks, section(strings.Join(slices.Concat([]string{r.summary.Sentence()}, r.summary.Warnings, r.summary.Notes), "\n")))
	var facts []string
	for _, f := range r.summary.Facts {
		f.Text = display.Excerpt(f.Text, maxSlackText/10) // a long prompt must not push the diff's link out
		facts = append(facts, f.Label+": "+f.Value())
	}
	if len(facts) > 0 {
		blocks = append(blocks, section(strings.Join(facts, "\n")))
	}
	if r.summary.Where != "" {
		blocks = append(blocks, section("Where: "+r.summary.Where))
	}
	if !r.pending() {
		blocks = append(blocks, section(r.outcome()))
	}
	var fields []*slack.TextBlockObject
	for _, f := range r.facts() {
		fields = append(fields, plain(f.Label+": "+f.Value))
	}
	blocks = append(blocks, slack.NewSectionBlock(nil, fields, nil, expanded))
	parameters, whole := slackParameters(r.parameters())
	if !r.erased() && r.Budget == nil {
		blocks = append(blocks, section(parameters))
	}
	for _, f := range []fact{{"Reason", r.detail.GetReason()}, {"Agent's comment", r.agentComment()}} {
		if f.Value != "" {
			blocks = append(blocks, section(f.Label+" (unverified): "+display.Line(f.Value)))
		}
	}
	var buttons []slack.BlockElement
	accepted := slices.ContainsFunc(r.Chains, func(c oversight.ChainStatus) bool { return c.Minimum() <= kind.AssuranceSlack })
	// Nobody should approve an action that they cannot see whole.
	cut := !whole || slices.ContainsFunc([]string{"Operation: " + display.Line(r.Action.Operation), "Resource: " + r.brief.Resource}, isCut)
	if r.pending() && accepted && !cut {
		value := fmt.Sprintf("%d:%x:%s", r.ID, r.RequestDigest[:], revisionText(r))
		if !r.erased() {
			buttons = append(buttons, slack.NewButtonBlockElement("approve", value, plain("Approve")).WithStyle(slack.StylePrimary))
		}
		buttons = append(buttons, slack.NewButtonBlockElement("deny", value, plain("Deny")).WithStyle(slack.StyleDanger))
	}
	if link := r.detail.GetConsoleUrl(); link != "" {
		buttons = append(buttons, slack.NewButtonBlockElement("open", "", plain("Open in Creto")).WithURL(link))
	}
	if len(buttons) > 0 {
		blocks = append(blocks, slack.NewActionBlock("", buttons...))
	} else if r.pending() {
		blocks = append(blocks, section(fmt.Sprintf("To decide, run: creto approval approve %d", r.ID)))
	}
	return slack.MsgOptionCompose(slack.MsgOptionText(strings.TrimSpace(r.title()+" "+call), false), slack.MsgOptionBlocks(blocks...))
}

func slackCode(err error) string {
	e, _ := errors.AsType[slack.SlackErrorResponse](err)
	return e.Err
}

// slackFix says what to do about a common setup error. Such errors are retried, since a fix in Slack
// makes the queued messages deliverable.
func slackFix(method, code string) string {
	token, scope := "bot token", "chat:write"
	switch method {
	case methodOpen:
		token, scope = "app-level token", "connections:write"
	case "users.info":
		scope = "users:read"
	}
	switch code {
	case "not_in_channel":
		return "invite the app to the conversation"
	case "channel_not_found":
		return "check the conversation's ID, and invite the app if it is private"
	case "invalid_auth", "not_authed", "not_allowed_token_type", "token_revoked", "token_expired", "account_inactive":
		return "check the " + token
	case "missing_scope":
		return "the " + token + " needs the scope " + scope
	}
	return ""
}

// isRateLimit recognizes each form in which slack-go returns one: a 429 with a valid, a missing or
// a malformed Retry-After, and an error code with the status 200.
func isRateLimit(err error) bool {
	_, limited := errors.AsType[*slack.RateLimitedError](err)
	status, _ := errors.AsType[slack.StatusCodeError](err)
	_, malformed := errors.AsType[*strconv.NumError](err)
	code := slackCode(err)
	return limited || status.Code == http.StatusTooManyRequests || malformed || code == "ratelimited" || code == "rate_limited"
}

// slackError classifies the error of a Web API method, which can be nil. Slack limits each method
// separately.
func slackError(method string, err error) error {
	if isRateLimit(err) {
		out := &outbox.SendError{Err: errors.New("reached Slack's rate limit for " + method), RateLimited: true, Scope: method}
		if limited, ok := errors.AsType[*slack.RateLimitedError](err); ok {
			out.RetryAfter = limited.RetryAfter
		}
		return out
	}
	if fix := slackFix(method, slackCode(err)); fix != "" {
		return fmt.Errorf("%w; %s", err, fix)
	}
	return withoutURL(err)
}
