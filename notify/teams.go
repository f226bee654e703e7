package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight"
)

// Teams drops messages above about 28 KB, and a workflow answers 202 before it tries to post.
const (
	maxTeamsText     = 600      // bytes of one line
	maxTeamsRuns     = 8        // text runs of one line
	maxTeamsLines    = 14 << 10 // encoded bytes of all lines
	maxTeamsMentions = 20
)

type object = map[string]any

// sendTeams posts an Adaptive Card to a Teams workflow. A workflow cannot update its cards, so they
// leave the decision and the request's current state to the console.
func (s *Service) sendTeams(ctx context.Context, e *endpoint, n *notice) (outbox.Report, error) {
	if n.request != nil && (n.obsolete() || !asksForVotes(n.Message.Topic) && n.Message.Topic != oversight.TopicBreakGlass) {
		return outbox.Report{Skipped: true}, nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.Secrets.WebhookURL, bytes.NewReader(teamsJSON(teamsMessage(n))))
	if err != nil {
		return outbox.Report{}, permanent(withoutURL(err))
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "Creto")
	resp, err := s.http.Do(req)
	if err != nil {
		return outbox.Report{}, withoutURL(err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection can be reused
	switch code := resp.StatusCode; {
	case code/100 == 2:
		return outbox.Report{}, nil
	case code == http.StatusBadRequest || code == http.StatusUnauthorized || code == http.StatusForbidden || code == http.StatusNotFound:
		return outbox.Report{}, fmt.Errorf("the Teams workflow answered %d %s; check that it is on, that anyone may trigger it, and that its URL is complete",
			code, http.StatusText(code))
	}
	return outbox.Report{}, httpFailure(resp)
}

func teamsJSON(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // maps, strings and booleans always encode
	return b.Bytes()
}

func teamsMessage(n *notice) object {
	lines := []fact{{Value: n.summary}}
	for _, paragraph := range n.details {
		lines = append(lines, fact{Value: paragraph})
	}
	card := object{"type": "AdaptiveCard", "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "version": "1.4"}
	if r := n.request; r != nil {
		lines = append(lines, r.facts()...)
		if link := r.detail.GetConsoleUrl(); link != "" {
			card["actions"] = []object{{"type": "Action.OpenUrl", "title": "Open in Creto", "url": link}}
		} else {
			lines = append(lines, fact{Value: fmt.Sprintf("To see it, run: creto approval show %d", r.ID)})
		}
	}
	body := []object{{"type": "TextBlock", "text": n.title, "size": "Large", "weight": "Bolder", "wrap": true}}
	teams := object{"width": "Full"}
	if text, entities := teamsMentions(n.people); len(entities) > 0 {
		body, teams["entities"] = append(body, object{"type": "TextBlock", "text": text, "wrap": true}), entities
	}
	size := 0
	for _, line := range lines {
		block := teamsLine(line)
		if size += len(teamsJSON(block)); size > maxTeamsLines {
			body = append(body, teamsLine(fact{Value: "… (truncated)"}))
			break
		}
		body = append(body, block)
	}
	card["body"], card["msteams"] = body, teams
	return object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}}}
}

// teamsLine uses text runs, in which Markdown is not interpreted. Date functions ("{{") and mentions
// ("<at") are, so a run ends after their first character.
func teamsLine(line fact) object {
	var runs []object
	if line.Label != "" {
		runs = append(runs, object{"type": "TextRun", "text": line.Label + ": ", "weight": "Bolder"})
	}
	text, start := line.Value, 0
	end := min(len(text), maxTeamsText)
	for i := 1; i <= end && len(runs) < maxTeamsRuns; i++ {
		if i == end || text[i-1] == '<' || text[i-1] == '{' && text[i] == '{' {
			runs, start = append(runs, object{"type": "TextRun", "text": strings.ToValidUTF8(text[start:i], "")}), i
		}
	}
	if start < len(text) {
		runs = append(runs, object{"type": "TextRun", "text": "… (truncated)"})
	}
	return object{"type": "RichTextBlock", "inlines": runs}
}

var principalName = regexp.MustCompile(`^[A-Za-z0-9.'_-]{1,64}@[A-Za-z0-9.-]{1,48}$`)

// teamsMentions mentions people by e-mail address, which Teams reads as a user principal name.
func teamsMentions(people []person) (text string, entities []object) {
	var tags []string
	for _, p := range people {
		if address := bareAddress(p.GetEmail()); principalName.MatchString(address) && len(tags) < maxTeamsMentions {
			tag := "<at>" + address + "</at>"
			tags = append(tags, tag)
			entities = append(entities, object{"type": "mention", "text": tag, "mentioned": object{"id": address, "name": address}})
		}
	}
	return strings.Join(tags, " "), entities
}
