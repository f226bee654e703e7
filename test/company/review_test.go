//go:build linux

package company

import (
	"errors"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

var reviewBox = regexp.MustCompile(`<input type="checkbox" name="(\w+)" value="(\d+)"( checked)?>(.*?)</label>`)

// reviewRestore has the admin confirm the Restore page as it is, but for the items with a text in
// toggled. second is the second admin, or nil. It returns the page's text.
func (c *company) reviewRestore(t *testing.T, second *person, toggled ...string) string {
	t.Helper()
	c.admin.signIn(t)
	wantText(t, c.admin.browser.Get(t, c.console("/overview")).Body, "Review the restore")
	page := c.admin.browser.Get(t, c.console("/restore"))
	text := c.admin.read(t, page.URL)
	t.Log(text)
	form := url.Values{"restore": {page.Field(t, "restore")}}
	for _, box := range reviewBox.FindAllStringSubmatch(page.Body, -1) {
		isToggled := slices.ContainsFunc(toggled, func(part string) bool { return strings.Contains(html.UnescapeString(box[4]), part) })
		if isToggled != (box[3] != "") {
			form.Add(box[1], box[2])
		}
	}
	request := c.admin.browser.Post(t, page.URL, form).URL
	c.admin.confirm(t, &sender{page: request})
	if second != nil {
		wantText(t, c.admin.read(t, page.URL), "agents are stopped")
		second.signIn(t)
		second.second(t, request)
	}
	expect.Eventually(t, "the end of the review", func() error {
		if text := c.admin.read(t, page.URL); !strings.Contains(text, "has been reviewed") {
			return errors.New(c.admin.read(t, request))
		}
		return nil
	})
	return text
}
