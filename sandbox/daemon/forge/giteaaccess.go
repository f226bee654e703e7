package forge

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// Gitea can open a private repository's code, issues or other units to visitors, or to all of its users.
// Its API does not say so. Only a label in the header of the repository's pages does, and the only such
// page that accepts a token is the one for a missing raw file.
const missingFile = "/raw/branch/creto..no-such-branch" // no branch can have that name

var (
	repositoryHeader  = regexp.MustCompile(`class="repo-header[ "]`)
	publicAccessLabel = regexp.MustCompile(`class="[^"]*orange label`)
)

// isClosedOnGitea reports whether Gitea shows that no unit of a private repository has public access. It
// returns false for any other page, such as that of a proxy.
func (c *Client) isClosedOnGitea(ctx context.Context) (closed bool, _ error) {
	err := retry(ctx, func() error {
		req, _, err := c.newRequest(ctx, http.MethodGet, c.web+missingFile, nil)
		if err != nil {
			return err
		}
		req.Header.Set("Accept", "text/html")
		resp, err := c.http.Do(req)
		if err != nil {
			return &passingError{error: err}
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
		switch {
		case err != nil:
			return &passingError{error: fmt.Errorf("GET %s: %w", req.URL, err)}
		case resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode > http.StatusInternalServerError:
			return c.explain(req, resp, nil)
		}
		closed = repositoryHeader.MatchString(string(page)) && !publicAccessLabel.MatchString(string(page))
		return nil
	})
	return closed, err
}
