package delivery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// openPullRequest opens a draft for the result's branch, or adds this run to its open pull request.
func (f *finisher) openPullRequest(ctx context.Context) error {
	if err := f.checkMayPublish(ctx); err != nil {
		return err
	}
	pull, err := f.forge.FindPullRequest(ctx, f.result.Branch)
	if err != nil {
		return err
	}
	a := runspec.PullRequest{Sandbox: f.Claim, Template: f.Template, Repository: f.clone.URL, Head: f.result.Branch, Base: f.base, Merge: f.merge}
	if pull != nil {
		a.Number, a.Base = pull.Describe()
		a.Title, f.result.PullRequest = pull.Title, pull.URL()
	} else {
		a.Title = f.title(ctx)
	}
	a.Text = f.description()
	deadline, _ := f.waiting.Deadline()
	return f.act(ctx, kind.ActionPullRequest, a, time.Until(deadline), func() error {
		if err := f.checkMayPublish(ctx); err != nil { // an approval can have taken long
			return err
		}
		if pull != nil {
			f.opened = a.Number
			return f.forge.Append(ctx, pull, a.Text)
		}
		opened, err := f.forge.OpenDraft(ctx, a.Head, a.Base, a.Title, a.Text)
		f.result.PullRequest = opened.URL()
		f.opened, _ = opened.Describe()
		return err
	})
}

// title returns that of the issue, or else the subject of one of the run's commits.
func (f *finisher) title(ctx context.Context) string {
	var titles []string
	if f.issue != nil {
		titles = append(titles, f.issue.Title)
	} else {
		_, titles, _ = f.forge.Commits(ctx, f.base, f.result.Branch) // the last title will do
		titles = slices.DeleteFunc(titles, func(subject string) bool {
			return strings.HasPrefix(subject, saveSubject) || strings.HasPrefix(subject, "Merge ")
		})
	}
	return fmt.Sprintf("%.200s", cmp.Or(append(titles, fmt.Sprintf("Changes of Creto run %d", f.Claim))...))
}

// description never has the command, whose prompt and settings are not written for the repository's readers.
func (f *finisher) description() string {
	var text string
	if f.issueNumber != 0 {
		text = fmt.Sprintf("Closes #%d\n\n%s\n\n", f.issueNumber, f.issue.Mark())
	}
	text += f.introduction()
	if f.withholdsWork {
		text += " It has more work than these commits, which its person can fetch."
	}
	switch {
	case f.merge.Warning() == "" || !f.private:
	case f.merge.Unknown != "":
		text += "\n\n**It is unknown whether " + runspec.SelfApproval + ".** Have somebody else review it."
	default:
		text += "\n\n**Warning: " + f.merge.Warning() + ".** Have somebody else review it."
	}
	return text
}

// introduction names the run in one line. Only a private repository gets its page, person and cost.
func (f *finisher) introduction() string {
	f.mu.Lock()
	facts := f.facts
	f.mu.Unlock()
	run := fmt.Sprintf("Creto run %d", f.Claim)
	if facts == nil {
		return run + "."
	}
	if facts.GetUrl() != "" {
		run = fmt.Sprintf("[%s](%s)", run, facts.GetUrl())
	}
	person := strings.Join(strings.Fields(strings.ReplaceAll(facts.GetPerson(), "`", "'")), " ")
	return fmt.Sprintf("%s for `%s`. Model calls: %s.", run, person, cmp.Or(facts.GetCost(), "not counted"))
}
