// Package pdf writes an invoice as a document to be sent and filed.
//
// Its font has Latin, Greek and Cyrillic letters; text with others is refused instead of being printed without them. One invoice always gives
// the same bytes.
package pdf

import (
	"fmt"
	"io"
	"strings"
	"time"

	"codeberg.org/go-pdf/fpdf"
	"golang.org/x/image/font/gofont/gobold"
	"golang.org/x/image/font/gofont/goregular"
	"golang.org/x/image/font/sfnt"

	"github.com/creto-systems/creto/meter/invoice"
)

// GlyphError is text that the font cannot show.
type GlyphError struct{ Rune rune }

func (e *GlyphError) Error() string {
	return fmt.Sprintf("the PDF font supports only Latin, Greek and Cyrillic letters, not %q", e.Rune)
}

// Measures in mm, of A4.
const (
	margin = 20.0
	width  = 210 - 2*margin
	bottom = 25.0
	line   = 5.0

	unitsWidth  = 28.0
	priceWidth  = 38.0
	amountWidth = 26.0
	itemWidth   = width - unitsWidth - priceWidth - amountWidth
)

// page writes from top to bottom.
type page struct {
	*fpdf.Fpdf
	font *sfnt.Font
	err  error // the first text that cannot be shown
}

// Write writes an invoice.
func Write(w io.Writer, inv *invoice.Invoice) error {
	font, err := sfnt.Parse(goregular.TTF)
	if err != nil {
		return fmt.Errorf("read font: %w", err)
	}
	rows, err := inv.Rows()
	if err != nil {
		return err
	}
	p := &page{Fpdf: fpdf.New("P", "mm", "A4", ""), font: font}
	p.AddUTF8FontFromBytes("go", "", goregular.TTF)
	p.AddUTF8FontFromBytes("go", "B", gobold.TTF)
	p.SetMargins(margin, margin, margin)
	p.SetAutoPageBreak(true, bottom)
	p.SetCatalogSort(true)
	made := time.Unix(0, 0).UTC()
	if t, err := time.Parse(time.DateOnly, inv.Details.Issued); err == nil {
		made = t
	}
	p.SetCreationDate(made)
	p.SetModificationDate(made)
	title := strings.TrimSpace("Invoice " + inv.Details.Number)
	p.SetTitle(p.text(title), true)
	p.SetFooterFunc(func() {
		p.SetY(-15)
		p.style("", 8, 110)
		p.CellFormat(width/2, line, p.text(title), "", 0, "L", false, 0, "")
		p.CellFormat(width/2, line, fmt.Sprintf("Page %d", p.PageNo()), "", 0, "R", false, 0, "")
	})
	p.AddPage()
	p.head(title, inv)
	p.table(rows, inv.Currency)
	p.sums(inv)
	p.rest(inv)
	if p.err != nil {
		return p.err
	}
	if err := p.Output(w); err != nil {
		return fmt.Errorf("write PDF: %w", err)
	}
	return nil
}

// text returns what is to be shown, and notes what cannot be.
func (p *page) text(s string) string {
	var b sfnt.Buffer
	for _, r := range s {
		if r == '\n' {
			continue
		}
		if i, err := p.font.GlyphIndex(&b, r); (err != nil || i == 0) && p.err == nil {
			p.err = &GlyphError{r}
		}
	}
	if p.err != nil {
		return "" // nothing is written any more
	}
	return s
}

func (p *page) style(bold string, size float64, grey int) {
	p.SetFont("go", bold, size)
	p.SetTextColor(grey, grey, grey)
}

// head names both sides on the left and the dates on the right.
func (p *page) head(title string, inv *invoice.Invoice) {
	d := inv.Details
	p.style("B", 18, 0)
	p.MultiCell(width, 9, p.text(title), "", "L", false)
	p.Ln(4)
	top := p.GetY()
	for _, side := range []struct{ label, text string }{{"From", d.Seller}, {"For", d.Buyer}} {
		if side.text == "" {
			continue
		}
		p.style("", 8, 110)
		p.MultiCell(width/2-5, 4, side.label, "", "L", false)
		p.style("", 10, 0)
		p.MultiCell(width/2-5, line, p.text(side.text), "", "L", false)
		p.Ln(2)
	}
	left := p.GetY()
	p.SetY(top)
	for _, row := range [][2]string{{"Issued", d.Issued}, {"Due", d.Due}, {"Period", invoice.Dates(inv.From, inv.To)}} {
		if row[1] == "" {
			continue
		}
		p.SetX(margin + width/2)
		p.style("", 9, 110)
		p.CellFormat(14, line, row[0], "", 0, "L", false, 0, "")
		p.style("", 9, 0)
		p.MultiCell(width/2-14, line, p.text(row[1]), "", "L", false)
	}
	p.SetY(max(left, p.GetY()) + 6)
}

// table writes the rows, under a heading on each page.
func (p *page) table(rows []invoice.Row, currency string) {
	heading := func() {
		p.style("B", 9, 0)
		p.row(invoice.Row{Name: "Item", Quantity: "Quantity", Price: "Unit price", Amount: currency}, 0)
		p.rule(0)
	}
	heading()
	p.SetHeaderFunc(heading)
	defer p.SetHeaderFunc(nil)
	for _, r := range rows {
		p.room(float64(2+min(len(r.Parts), 8)) * line) // an item of many parts goes on over the page
		p.style("", 10, 0)
		p.row(r, 0)
		p.style("", 8, 110)
		if r.About != "" {
			p.MultiCell(width-amountWidth, 4, p.text(r.About), "", "L", false)
		}
		for _, part := range r.Parts {
			p.row(part, 4)
		}
		p.rule(210)
	}
}

// row writes one line of the table and keeps it on one page. A number that is too wide for its column is set smaller.
func (p *page) row(r invoice.Row, indent float64) {
	name := p.text(r.Name)
	p.room(float64(max(1, len(p.SplitText(name, itemWidth-indent)))) * line)
	p.SetX(margin + itemWidth)
	size, _ := p.GetFontSize()
	widths := [...]float64{unitsWidth, priceWidth, amountWidth}
	for i, text := range [...]string{p.text(r.Quantity), p.text(r.Price), p.text(r.Amount)} {
		p.SetFontSize(size / max(1, p.GetStringWidth(text)/(widths[i]-2)))
		p.CellFormat(widths[i], line, text, "", 0, "R", false, 0, "")
		p.SetFontSize(size)
	}
	p.SetX(margin + indent)
	p.MultiCell(itemWidth-indent, line, name, "", "L", false)
}

// room begins a page unless so much is left of this one.
func (p *page) room(need float64) {
	if _, height := p.GetPageSize(); p.GetY()+need > height-bottom {
		p.AddPage()
	}
}

func (p *page) rule(grey int) {
	y := p.GetY() + 1
	p.SetDrawColor(grey, grey, grey)
	p.Line(margin, y, margin+width, y)
	p.SetDrawColor(0, 0, 0)
	p.SetY(y + 1)
}

func (p *page) sum(name, amount, border string) {
	p.CellFormat(width/2, 7, p.text(name), border, 0, "L", false, 0, "")
	p.CellFormat(width/2, 7, p.text(amount), border, 1, "R", false, 0, "")
}

func (p *page) sums(inv *invoice.Invoice) {
	p.room(float64(len(inv.Taxes)+2) * 7)
	p.style("", 10, 0)
	p.sum("Net", invoice.Grouped(inv.Net), "")
	for _, t := range inv.Taxes {
		p.sum(t.Name+" "+t.Percent+" %", invoice.Grouped(t.Amount), "")
	}
	p.style("B", 11, 0)
	p.sum("Total", invoice.Grouped(inv.Total)+" "+inv.Currency, "T")
}

// rest is the balances of funds, what is not in the total, what people have noted, and what the invoice was made of.
func (p *page) rest(inv *invoice.Invoice) {
	p.Ln(6)
	p.style("", 9, 0)
	for _, b := range inv.Balances {
		p.MultiCell(width, line, p.text(b.Text(inv.Currency)), "", "L", false)
	}
	for i, u := range inv.Unpriced {
		if i == 0 {
			p.MultiCell(width, line, "Not in the total, because the price book does not cover it:", "", "L", false)
		}
		p.MultiCell(width, line, p.text(u.Units+" of "+u.Meter), "", "L", false)
	}
	if inv.Details.Note != "" {
		p.MultiCell(width, line, p.text(inv.Details.Note), "", "L", false)
	}
	p.Ln(4)
	p.style("", 7, 110)
	p.MultiCell(width, 3.5, p.text(fmt.Sprintf("Made of %d leaves of the log of tenant %s (indexes %d to before %d) and the price book %s, SHA-256 %s. Whoever has both computes the same: creto invoice verify.",
		inv.Log.Leaves, inv.Tenant, inv.Log.First, inv.Log.End, inv.Book.ID, inv.Book.SHA256)), "", "L", false)
}
