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
	return fmt.Sprintf("a PDF's font has Latin, Greek and Cyrillic letters, and no %q", e.Rune)
}

// Measures in mm, of A4.
const (
	margin = 20.0
	width  = 210 - 2*margin
	bottom = 25.0
	line   = 5.0

	unitsWidth  = 35.0
	amountWidth = 35.0
	itemWidth   = width - unitsWidth - amountWidth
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
	p.items(inv)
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
	for _, row := range [][2]string{{"Issued", d.Issued}, {"Due", d.Due}, {"Period from", moment(inv.From)}, {"until before", moment(inv.To)}} {
		if row[1] == "" {
			continue
		}
		p.SetX(margin + width/2)
		p.style("", 9, 110)
		p.CellFormat(25, line, row[0], "", 0, "L", false, 0, "")
		p.style("", 9, 0)
		p.MultiCell(width/2-25, line, p.text(row[1]), "", "L", false)
	}
	p.SetY(max(left, p.GetY()) + 6)
}

// moment leaves out a time of day that is midnight.
func moment(s string) string { return strings.TrimSuffix(s, "T00:00:00Z") }

func (p *page) items(inv *invoice.Invoice) {
	p.style("B", 9, 0)
	p.columns("Item", "Units", inv.Currency, "B")
	if inv.Terms != nil {
		for _, f := range inv.Terms.Fees {
			about := f.Plan
			if f.From != "" {
				about = strings.TrimPrefix(fmt.Sprintf("%s, %d of %d days from %s", f.Plan, f.Days, f.Of, moment(f.From)), ", ")
			}
			p.item(f.Name, about, "", f.Amount)
		}
	}
	for _, i := range inv.Items {
		about := fmt.Sprintf("%s, %d events", i.Meter, i.Events)
		if i.Included != "" {
			about += ", " + i.Included + " included in the plan"
		}
		p.item(i.Charge, about, strings.TrimSpace(invoice.Short(i.Units)+" "+i.Unit), invoice.Short(i.Amount))
	}
	for _, l := range inv.Lines {
		p.item(l.Title(), "", "", l.Amount)
	}
}

// item writes one line of the table and keeps it on one page.
func (p *page) item(name, about, units, amount string) {
	name, about = p.text(name), p.text(about)
	p.style("", 10, 0)
	lines := len(p.SplitText(name, itemWidth-2)) + 1
	if _, height := p.GetPageSize(); p.GetY()+float64(lines)*line > height-bottom {
		p.AddPage()
		p.style("", 10, 0)
	}
	y := p.GetY() + 1
	p.SetY(y)
	p.MultiCell(itemWidth, line, name, "", "L", false)
	if about != "" {
		p.style("", 8, 110)
		p.MultiCell(itemWidth, 4, about, "", "L", false)
	}
	end := p.GetY() + 1
	p.style("", 10, 0)
	p.SetXY(margin+itemWidth, y)
	p.CellFormat(unitsWidth, line, p.text(units), "", 0, "R", false, 0, "")
	p.CellFormat(amountWidth, line, p.text(amount), "", 0, "R", false, 0, "")
	p.SetDrawColor(210, 210, 210)
	p.Line(margin, end, margin+width, end)
	p.SetDrawColor(0, 0, 0)
	p.SetY(end)
}

func (p *page) columns(item, units, amount, border string) {
	p.CellFormat(itemWidth, 7, p.text(item), border, 0, "L", false, 0, "")
	p.CellFormat(unitsWidth, 7, p.text(units), border, 0, "R", false, 0, "")
	p.CellFormat(amountWidth, 7, p.text(amount), border, 1, "R", false, 0, "")
}

func (p *page) sums(inv *invoice.Invoice) {
	if _, height := p.GetPageSize(); p.GetY()+float64(len(inv.Taxes)+2)*7 > height-bottom {
		p.AddPage()
	}
	p.style("", 10, 0)
	p.columns("Net", "", inv.Net, "")
	for _, t := range inv.Taxes {
		p.columns(t.Name+" "+t.Percent+" %", "", t.Amount, "")
	}
	p.style("B", 11, 0)
	p.columns("Total", "", inv.Total+" "+inv.Currency, "T")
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
