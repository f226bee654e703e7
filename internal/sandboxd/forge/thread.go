package forge

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"
)

// A Thread is the text of an issue or a pull request that people with write access wrote or labeled.
type Thread struct {
	URL, Title string
	Posts      []Post // the description, and then the comments in order
	Omitted    int    // texts by other people
	Trimmed    bool   // the description had hidden text, which is left out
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
	// GitLab's notes that no person wrote, or that only members can read.
	System, Internal, Confidential bool

	// The place of a comment on code. Position is a line on Gitea, and an object on GitLab.
	Path     string
	Line     int
	Position any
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
func (c *Client) Issue(ctx context.Context, number int64) (*Thread, error) {
	route := fmt.Sprintf("/issues/%d", number)
	var issue item
	if err := c.get(ctx, route, &issue); isNotFound(err) {
		return nil, fmt.Errorf("%s has no issue %d that secret %s can read", c.web, number, c.secret)
	} else if err != nil {
		return nil, err
	}
	writers := &writers{Client: c, known: map[user]bool{}}
	trusted, err := writers.has(ctx, issue.author())
	byOutsider := !trusted
	if err == nil && byOutsider && issue.State != "closed" {
		trusted, err = writers.labeled(ctx, route, &issue)
	}
	if err != nil {
		return nil, err
	}
	if !trusted {
		return nil, fmt.Errorf("%s wrote issue %d and has no write access; it must be open, and somebody who has must read it and add a label after its last change",
			issue.author().name(), number)
	}
	title, text := issue.Title, issue.text()
	if byOutsider {
		title, text = invisible.ReplaceAllString(title, ""), removeHidden(text)
	}
	comments, err := c.comments(ctx, "/issues", number)
	if err != nil {
		return nil, err
	}
	t := &Thread{URL: issue.url(), Title: title, Posts: []Post{{Author: issue.author().name(), Text: text}}}
	t.Trimmed = text != issue.text()
	return t, writers.add(ctx, t, comments)
}

// Review reads a pull request with its reviews and comments.
func (c *Client) Review(ctx context.Context, p *PullRequest) (*Thread, error) {
	comments, err := c.comments(ctx, "/merge_requests", p.number())
	if err != nil {
		return nil, err
	}
	if c.kind != GitLab {
		reviews, err := c.reviews(ctx, p.number())
		if err != nil {
			return nil, err
		}
		comments = append(comments, reviews...)
	}
	writers := &writers{Client: c, known: map[user]bool{}}
	t := &Thread{URL: p.URL()}
	if trusted, _ := writers.has(ctx, p.author()); trusted { // add returns the error
		t.Title = p.Title
	}
	return t, writers.add(ctx, t, append(comments, p.item))
}

// comments lists the comments of an issue or a pull request. Only GitLab has a route for each.
func (c *Client) comments(ctx context.Context, gitLabRoute string, number int64) ([]item, error) {
	if c.kind == GitLab {
		return list[item](ctx, c, fmt.Sprintf("%s/%d/notes", gitLabRoute, number), nil)
	}
	return list[item](ctx, c, fmt.Sprintf("/issues/%d/comments", number), nil)
}

// reviews lists the submitted reviews of GitHub or Gitea, and their comments on code.
func (c *Client) reviews(ctx context.Context, number int64) (all []item, _ error) {
	route := fmt.Sprintf("/pulls/%d/reviews", number)
	reviews, err := list[item](ctx, c, route, nil)
	if err != nil {
		return nil, err
	}
	var routes []string // of the comments
	if c.kind == GitHub {
		routes = append(routes, fmt.Sprintf("/pulls/%d/comments", number))
	}
	for _, review := range reviews {
		if review.State == "PENDING" || review.State == "REQUEST_REVIEW" {
			continue
		}
		review.Created = review.Submitted
		all = append(all, review)
		if c.kind == Gitea {
			routes = append(routes, fmt.Sprintf("%s/%d/comments", route, review.ID))
		}
	}
	for _, route := range routes {
		comments, err := list[item](ctx, c, route, nil)
		if err != nil {
			return nil, err
		}
		all = append(all, comments...)
	}
	return all, nil
}

// writers remembers who has write access.
type writers struct {
	*Client
	known map[user]bool
}

// add appends the texts of writers to a thread, oldest first, and counts the others.
func (w *writers) add(ctx context.Context, t *Thread, items []item) error {
	slices.SortStableFunc(items, func(a, b item) int { return a.Created.Compare(b.Created) })
	for _, i := range items {
		if i.System || i.Internal || i.Confidential || i.text() == "" {
			continue
		}
		switch trusted, err := w.has(ctx, i.author()); {
		case err != nil:
			return err
		case trusted:
			t.Posts = append(t.Posts, Post{Author: i.author().name(), Text: i.text(), Place: w.place(&i)})
		default:
			t.Omitted++
		}
	}
	return nil
}

func (w *writers) has(ctx context.Context, u user) (writes bool, err error) {
	if writes, ok := w.known[u]; ok || u.name() == "" {
		return writes, nil
	}
	var access struct {
		Permission string
		Level      int `json:"access_level"`
	}
	var assignees []user
	switch w.kind {
	case GitHub: // which reports the role maintain as write
		err = w.get(ctx, "/collaborators/"+url.PathEscape(u.Login)+"/permission", &access)
	case GitLab:
		err = w.get(ctx, fmt.Sprintf("/members/all/%d", u.ID), &access)
	case Gitea: // which tells only admins about the permissions of others
		err = w.get(ctx, "/assignees", &assignees)
	}
	if err != nil && !isNotFound(err) {
		return false, err
	}
	const developer = 30
	w.known[u] = access.Permission == "admin" || access.Permission == "write" || access.Level >= developer ||
		slices.ContainsFunc(assignees, func(a user) bool { return a.ID == u.ID })
	return w.known[u], nil
}
