package console

import (
	"html/template"
	"net/http"
)

// RenderBare writes another package's page in the signed-out layout. content must be safe HTML.
func (c *Console) RenderBare(w http.ResponseWriter, req *http.Request, title string, status int, content template.HTML) {
	r := &request{Request: req, w: w}
	if err := c.render(r, "bare", page{Title: title, Status: status, Data: content}); err != nil {
		c.fail(r, err)
	}
}
