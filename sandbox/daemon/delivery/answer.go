package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// maxAnswer keeps a comment within GitHub's limit of 65,536 characters, and an action's arguments small.
const maxAnswer = 24 << 10

// ownComment matches the start of a run's comment. Its groups are the results of unfinishedBranch.
var ownComment = regexp.MustCompile("^\\[?Creto run \\d+[^\n]*?(?: It did not finish; its work is on `(agent/run-[0-9a-f-]+)`(?:, from `([0-9a-f]+)`)?\\.)?\r?(?:\n|$)")

// unfinishedBranch returns the branch that the last round has left, if it did not finish, and the
// commit that the pull request had then.
func unfinishedBranch(review *forge.Thread) (branch, from string) {
	for _, post := range review.Posts {
		// A round that has failed without any work leaves that of the round before.
		if parts := ownComment.FindStringSubmatch(post.Text); parts != nil && !strings.Contains(parts[0], noWork) {
			branch, from = parts[1], parts[2]
		}
	}
	return branch, from
}

// earlierCommits returns the commits that the pull request had in the rounds that did not finish.
func earlierCommits(review *forge.Thread) (commits []string) {
	for _, post := range review.Posts {
		if parts := ownComment.FindStringSubmatch(post.Text); parts != nil && commitID.MatchString(parts[2]) {
			commits = append(commits, parts[2])
		}
	}
	return slices.Compact(commits)
}

const noWork = " It did not finish, and pushed no work."

func (t *task) hidesAnswer() bool { return !t.private && !t.publicAnswer }

// postAnswer tells the reviewers how the run has ended, or else the issue's readers. The answer is in a
// comment, which closes no issue, and is code there, which mentions nobody and is no command.
func (f *finisher) postAnswer(ctx context.Context, answer string, finished bool) {
	a := runspec.PullRequest{
		Sandbox: f.Claim, Template: f.Template, Repository: f.clone.URL, Number: f.opened, Head: f.continues, Base: f.base, Comment: true, Merge: f.merge,
	}
	if f.pull != nil {
		a.Number, _ = f.pull.Describe()
	} else if a.Number == 0 && f.pullRequest {
		a.Number, a.OnIssue = int64(f.issueNumber), true
	}
	if answer = strings.TrimSpace(answer); a.Number == 0 || f.isDenied() || answer == "" && f.pull == nil {
		return
	}
	if err := f.checkIssue(ctx); errors.Is(err, errConfidential) { // the user has had a warning
		return
	} else if err != nil {
		f.notify("warning: the run's comment on #%d was not posted: %v", a.Number, err)
		return
	}
	a.Text = f.introduction()
	switch {
	case finished:
	case strings.HasPrefix(f.result.Branch, f.branch()) && commitID.MatchString(f.continued):
		a.Text += fmt.Sprintf(" It did not finish; its work is on `%s`, from `%s`.", f.result.Branch, f.continued)
	case strings.HasPrefix(f.result.Branch, f.branch()):
		a.Text += fmt.Sprintf(" It did not finish; its work is on `%s`.", f.result.Branch)
	case f.result.Branch == "":
		a.Text += noWork
	default:
		a.Text += " Not all of its work was delivered."
	}
	switch {
	case answer == "":
	case f.hidesAnswer():
		a.Text += "\n\nThe agent's answer is in the run's record."
		f.notify("the agent's answer is not posted, because the repository is not private; to post it, add --public-answer")
	default:
		a.Text += "\n\nThe agent's answer (unverified):\n\n" + quoteAnswer(mask.Value("", answer))
	}
	if err := f.act(ctx, kind.ActionPullRequest, a, minWait, func() error { return f.forge.Comment(ctx, a.Number, a.OnIssue, a.Text) }); err != nil {
		f.notify("warning: the run's comment on #%d was not posted: %v", a.Number, err)
		if !finished && f.pull != nil && f.result.Branch != "" {
			f.notify("the next round finds this one's work only with --branch %s", f.result.Branch)
		}
	} else if a.OnIssue {
		f.notify("the run has commented on issue %d; to go on, answer there and repeat the command", a.Number)
	}
}

// quoteAnswer returns a block of code. Hosts do not wrap its lines.
func quoteAnswer(answer string) string {
	const width = 100
	var text strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(answer, "\x00", "")) {
		column := 0
		for word := range strings.SplitAfterSeq(line, " ") {
			n := utf8.RuneCountInString(word)
			if column > 0 && column+n > width {
				text.WriteByte('\n')
				column = 0
			}
			text.WriteString(word)
			column += n
		}
	}
	quoted := indent("    ", text.String())
	if len(quoted) > maxAnswer {
		return strings.ToValidUTF8(quoted[:maxAnswer], "") + "\n\nThe rest is in the run's output."
	}
	return quoted
}
