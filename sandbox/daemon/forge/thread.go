package forge

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A Thread is the text of an issue or a pull request that people with write access wrote or labeled.
type Thread struct {
	URL, Title string
	Posts      []Post // the description, and then the comments in order
	Omitted    int    // texts by other people
	Trimmed    bool   // the description had hidden text, which is left out
	Unknown    string // why some of the other people may have write access after all
	// Confidential is set for an issue that fewer people can read than the repository.
	Confidential bool

	hideable int64 // the number of an issue that can become Confidential, or 0
}

// A Post is a description or a comment.
type Post struct {
	Author, Text string
	Place        string // FILE:LINE, for a comment on code
}

// A user has a login on GitHub and Gitea, and a username on GitLab.
type user struct {
	ID              int64
	Login, Username string
}

func (u user) name() string { return cmp.Or(u.Login, u.Username) }

// An item is an issue, pull request, review or comment. Of each pair of fields, GitLab sets the second.
type item struct {
	ID                int64
	NodeID            string `json:"node_id"` // GitHub's
	Number, IID       int64
	Title             string
	Body, Description string
	User, Author      user
	HTMLURL           string    `json:"html_url"`
	WebURL            string    `json:"web_url"`
	Created           time.Time `json:"created_at"`
	Submitted         time.Time `json:"submitted_at"` // of a review
	Updated           time.Time `json:"updated_at"`
	State             string
	// GitLab's notes that no person wrote, and its notes and issues that only members can read.
	System, Internal, Confidential bool
	// A comment that needs no more work, on GitLab and on Gitea, and a review that is dismissed on Gitea.
	Resolved  bool
	Resolver  *user
	Dismissed bool

	// The place of a comment on code. Position is a line on Gitea, and an object on GitLab.
	Path     string
	Line     int
	Position any
	lineOf
}

// lineOf completes the place of a comment on Gitea.
type lineOf struct {
	Commit  string `json:"commit_id"`
	Removed int    `json:"original_position"`
}

func (i *item) author() user  { return cmp.Or(i.User, i.Author) }
func (i *item) text() string  { return cmp.Or(i.Body, i.Description) }
func (i *item) url() string   { return cmp.Or(i.HTMLURL, i.WebURL) }
func (i *item) number() int64 { return cmp.Or(i.Number, i.IID) }

// place returns the file and line of a comment on code, or "".
func (c *Client) place(i *item) string {
	file, line := any(i.Path), any(float64(i.Line))
	if position, ok := i.Position.(map[string]any); ok {
		file, line = position["new_path"], position["new_line"]
	} else if c.kind == Gitea {
		line = i.Position
	}
	name, _ := file.(string)
	if number, _ := line.(float64); number > 0 {
		return fmt.Sprintf("%s:%.0f", name, number)
	}
	return name
}

// Issue reads an issue. It fails unless somebody with write access wrote the issue, or labeled it after
// its last edit.
func (c *Client) Issue(ctx context.Context, r *Repository, number int64) (*Thread, error) {
	return c.issue(ctx, r, number, nil)
}

// IssueOf reads the issue of a pull request. Its label also counts if a writer's description has the
// issue's Mark, because some hosts do not tell an edit from the link that a pull request adds.
func (c *Client) IssueOf(ctx context.Context, r *Repository, p *PullRequest) (*Thread, error) {
	return c.issue(ctx, r, p.Issue(), p)
}

// IsConfidential reads again whether an issue is confidential. It sends no request if that cannot change.
func (c *Client) IsConfidential(ctx context.Context, t *Thread) (bool, error) {
	if t.Confidential || t.hideable == 0 {
		return t.Confidential, nil
	}
	var issue item
	err := c.get(ctx, fmt.Sprintf("/issues/%d", t.hideable), &issue)
	if isNotFound(err) { // a token without the right to read confidential issues gets that answer
		return true, nil
	}
	if err != nil || issue.Confidential {
		return issue.Confidential, err
	}
	r, err := c.Repository(ctx)
	return err == nil && !r.IsPrivate() && r.hidesIssues(), err
}

// Mark returns a hidden line for the description of an issue's pull request.
func (t *Thread) Mark() string {
	return fmt.Sprintf("<!-- issue %x -->", sha256.Sum256(fmt.Appendf(nil, "%q %q", t.Title, t.Posts[0].Text)))
}

func (c *Client) issue(ctx context.Context, r *Repository, number int64, p *PullRequest) (*Thread, error) {
	route := fmt.Sprintf("/issues/%d", number)
	var issue item
	if err := c.get(ctx, route, &issue); isNotFound(err) {
		return nil, fmt.Errorf("%s has no issue %d that secret %s can read", c.web, number, c.secret)
	} else if err != nil {
		return nil, err
	}
	comments, err := c.comments(ctx, "/issues", number)
	if err != nil {
		return nil, err
	}
	writers := c.newWriters()
	stranger, err := writers.firstOutsider(ctx, append([]user{issue.author()}, editors(comments)...))
	byOutsider := stranger != nil
	title, text := issue.Title, issue.text()
	if byOutsider {
		title, text = invisible.ReplaceAllString(title, ""), removeHidden(text)
	}
	t := &Thread{URL: issue.url(), Title: title, Posts: []Post{{Author: issue.author().name(), Text: text}}}
	t.Trimmed = text != issue.text()
	t.Confidential = issue.Confidential && !r.IsPrivate()
	if c.kind == GitLab && !r.IsPrivate() {
		t.Confidential, t.hideable = issue.Confidential || r.hidesIssues(), number
	}
	trusted := !byOutsider
	if err == nil && !trusted && p != nil && strings.Contains(p.text(), t.Mark()) {
		trusted, err = writers.has(ctx, p.author())
	}
	if err == nil && !trusted && issue.State != "closed" {
		trusted, err = writers.labeled(ctx, route, &issue)
	}
	switch {
	case err != nil:
		return nil, err
	case !trusted:
		err = fmt.Errorf("%s wrote issue %d and has no write access; it must be open, and somebody who has must read it and add a label after its last change",
			stranger.name(), number)
		if doubt := writers.doubt(); doubt != "" {
			err = fmt.Errorf("%w; %s", err, doubt)
		}
		return nil, err
	}
	return t, writers.add(ctx, t, comments)
}

var editNote = regexp.MustCompile(`^(<p>)?changed (the description|title)`)

// editors returns who has changed an issue on GitLab, where some people without write access can.
func editors(notes []item) (people []user) {
	for _, note := range notes {
		if note.System && editNote.MatchString(note.text()) {
			people = append(people, note.author())
		}
	}
	return people
}

// Review reads a pull request with its reviews and comments, except those that are resolved or dismissed.
func (c *Client) Review(ctx context.Context, p *PullRequest) (*Thread, error) {
	comments, err := c.comments(ctx, "/merge_requests", p.number())
	if err != nil {
		return nil, err
	}
	if c.kind != GitLab {
		reviews, err := c.reviews(ctx, p)
		if err != nil {
			return nil, err
		}
		comments = append(comments, reviews...)
	}
	writers := c.newWriters()
	t := &Thread{URL: p.URL()}
	if trusted, err := writers.has(ctx, p.author()); err != nil {
		return nil, err
	} else if trusted {
		t.Title = p.Title
	}
	comments = slices.DeleteFunc(comments, func(i item) bool { return i.Resolved })
	return t, writers.add(ctx, t, append(comments, p.item))
}

// comments lists the comments of an issue or a pull request. Only GitLab has a route for each.
func (c *Client) comments(ctx context.Context, gitLabRoute string, number int64) ([]item, error) {
	if c.kind == GitLab {
		return list[item](ctx, c, fmt.Sprintf("%s/%d/notes", gitLabRoute, number), nil)
	}
	return list[item](ctx, c, fmt.Sprintf("/issues/%d/comments", number), nil)
}
