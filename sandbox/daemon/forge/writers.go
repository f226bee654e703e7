package forge

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// An access is what the token can learn about a person's right to write.
type access int

const (
	outsider access = iota
	writer
	// Gitea lists the person as an assignee, and the token cannot tell whether that is for a team that
	// can only read. They count as an outsider.
	possibleWriter
	// On Gitea, the person can only read, unless they own the organization. They count as an outsider.
	possibleOwner
)

// writers remembers who has write access.
type writers struct {
	*Client
	known map[user]access
	teams []giteaTeam // nil until they are read
}

func (c *Client) newWriters() *writers { return &writers{Client: c, known: map[user]access{}} }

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
	t.Unknown = w.doubt()
	return nil
}

// firstOutsider returns the first of some people who has no write access, or nil.
func (w *writers) firstOutsider(ctx context.Context, people []user) (*user, error) {
	for _, u := range people {
		if writes, err := w.has(ctx, u); !writes {
			return &u, err
		}
	}
	return nil, nil
}

// has reports whether a person's text counts as a writer's.
func (w *writers) has(ctx context.Context, u user) (bool, error) {
	a, ok := w.known[u]
	if !ok && u.name() != "" {
		var err error
		if a, err = w.accessOf(ctx, u); err != nil {
			return false, err
		}
		w.known[u] = a
	}
	return a == writer, nil
}

func (w *writers) accessOf(ctx context.Context, u user) (access, error) {
	var member struct {
		Permission string // GitHub reports the role maintain as write
		Level      int    `json:"access_level"`
	}
	route := "/collaborators/" + url.PathEscape(u.Login) + "/permission"
	if w.kind == GitLab {
		route = fmt.Sprintf("/members/all/%d", u.ID)
	}
	const developer = 30
	switch err := w.get(ctx, route, &member); {
	case canWrite(member.Permission) || member.Level >= developer:
		return writer, err
	case w.kind == Gitea && (err == nil || isHidden(err)):
		return w.accessOnGitea(ctx, u, err != nil)
	case isNotFound(err):
		return outsider, nil
	default:
		return outsider, err
	}
}

// named returns the people who were found to have some access, in order.
func (w *writers) named(a access) (names []string) {
	for u, found := range w.known {
		if found == a {
			names = append(names, u.name())
		}
	}
	slices.Sort(names)
	return names
}

// doubt returns a clause about the outsiders who may have write access after all, or "".
func (w *writers) doubt() string {
	var clauses []string
	if names := w.named(possibleWriter); len(names) > 0 {
		clauses = append(clauses, fmt.Sprintf("secret %s cannot tell whether Gitea lets %s write; %s", w.secret, strings.Join(names, ", "), giteaAdvice))
	}
	if names := w.named(possibleOwner); len(names) > 0 {
		clauses = append(clauses, fmt.Sprintf("secret %s needs the scope read:user to recognize an owner of the organization among %s", w.secret, strings.Join(names, ", ")))
	}
	return strings.Join(clauses, "; ")
}

func canWrite(permission string) bool {
	return slices.Contains([]string{"write", "admin", "owner"}, permission)
}
