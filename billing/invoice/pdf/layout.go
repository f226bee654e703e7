package pdf

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
)

// Measures in mm.
const (
	margin     = 20.0
	width      = pageWidth - 2*margin
	bottom     = pageHeight - 25
	padding    = 1.0 // between a cell's edge and its text
	lineHeight = 5.0

	unitsWidth  = 28.0
	priceWidth  = 38.0
	amountWidth = 26.0
	itemWidth   = width - unitsWidth - priceWidth - amountWidth
)

// Shades of gray.
const (
	black = 0
	muted = 0.43
	faint = 0.82
)

// style is the look of a text.
type style struct {
	textStyle
	size   float64 // in points
	height float64 // of a line
	gray   float64
}

func plain(size, height, gray float64) style { return style{size: size, height: height, gray: gray} }

func bold(size, height float64) style {
	return style{textStyle: textStyle{bold: true}, size: size, height: height}
}

// userText returns the style for text that a user wrote, which may run from right to left.
func (s style) userText() style {
	s.autoDirection = true
	return s
}

// unit is the length of a glyph unit.
func (s style) unit() float64 { return s.size / pointsPerMM / em }

// endName follows a name inside a sentence. This left-to-right mark keeps the numbers after an
// Arabic or Hebrew name from being ordered as part of it.
const endName = "\u200e"

// layout places an invoice on pages, from top to bottom.
type layout struct {
	text   *typesetter
	doc    *document
	title  string
	y      float64
	header func() // draws the top of each further page
}

func (l *layout) invoice(inv *invoice.Invoice, rows []invoice.Row) {
	l.addPage()
	d := inv.Details
	l.head([][2]string{{"Issued", d.Issued}, {"Due", d.DueDate()}, {"Period", invoice.Dates(inv.From, inv.To)}}, d.Seller, d.Buyer)
	l.table(rows, inv.Currency)
	l.totals(inv)
	l.notes(inv)
}

func (l *layout) addPage() {
	l.doc.addPage()
	l.y = pageHeight - 15
	footer := plain(8, lineHeight, muted)
	l.cell(l.title, footer, margin, width/2, false)
	l.cell(fmt.Sprint("Page ", len(l.doc.pages)), footer, margin+width/2, width/2, true)
	l.y = margin
	if l.header != nil {
		l.header()
	}
}

// reserve starts a new page unless this one has height left.
func (l *layout) reserve(height float64) {
	if l.y+height > bottom && l.y > margin+2*lineHeight {
		l.addPage()
	}
}

func (l *layout) draw(line textLine, s style, x float64) {
	l.doc.text(line, x, l.y+s.height/2+0.3*s.size/pointsPerMM, s.size, s.gray)
}

// cell draws text on the current line, smaller if it is too wide.
func (l *layout) cell(text string, s style, x, width float64, alignRight bool) {
	if text == "" {
		return
	}
	line := l.text.line(text, s.textStyle)
	s.size /= max(1, float64(line.width())*s.unit()/(width-2*padding))
	if alignRight {
		x += width - 2*padding - float64(line.width())*s.unit()
	}
	l.draw(line, s, x+padding)
}

func (l *layout) wrap(text string, s style, width float64) []textLine {
	return l.text.lines(text, s.textStyle, int((width-2*padding)/s.unit()))
}

// drawLines draws lines below each other, over as many pages as they need.
func (l *layout) drawLines(lines []textLine, s style, x float64) {
	for _, line := range lines {
		l.reserve(s.height)
		l.draw(line, s, x+padding)
		l.y += s.height
	}
}

func (l *layout) paragraph(text string, s style, x, width float64) {
	l.drawLines(l.wrap(text, s, width), s, x)
}

func (l *layout) rule(gray float64) {
	l.doc.rule(margin, margin+width, l.y+1, gray)
	l.y += 2
}

// head draws the title, the dates on the right and the parties on the left.
func (l *layout) head(dates [][2]string, seller, buyer string) {
	const labelWidth = 14
	l.paragraph(l.title, bold(18, 9), margin, width)
	l.y += 4
	l.reserve(4 * lineHeight)
	top, page := l.y, len(l.doc.pages)
	for _, row := range dates {
		if row[1] != "" {
			l.cell(row[0], plain(9, lineHeight, muted), margin+width/2, labelWidth, false)
			l.cell(row[1], plain(9, lineHeight, black), margin+width/2+labelWidth, width/2-labelWidth, false)
			l.y += lineHeight
		}
	}
	belowDates := l.y
	l.y = top
	for _, party := range [][2]string{{"From", seller}, {"For", buyer}} {
		if party[1] != "" {
			l.paragraph(party[0], plain(8, 4, muted), margin, width/2-5)
			l.paragraph(party[1], plain(10, lineHeight, black).userText(), margin, width/2-5)
			l.y += 2
		}
	}
	if len(l.doc.pages) == page {
		l.y = max(l.y, belowDates)
	}
	l.y += 6
}

// table draws the rows, under a heading on each page.
func (l *layout) table(rows []invoice.Row, currency string) {
	heading := func() {
		l.row(invoice.Row{Name: "Item", Quantity: "Quantity", Price: "Unit price", Amount: currency}, bold(9, lineHeight), 0)
		l.rule(black)
	}
	l.reserve(4 * lineHeight)
	heading()
	l.header = heading
	for _, r := range rows {
		l.reserve(float64(2+min(len(r.Parts), 8)) * lineHeight) // an item with more parts may be split
		l.row(r, plain(10, lineHeight, black), 0)
		if r.About != "" {
			l.paragraph(r.About, plain(8, 4, muted), margin, width-amountWidth)
		}
		for _, part := range r.Parts {
			l.row(part, plain(8, lineHeight, muted), 4)
		}
		l.rule(faint)
	}
	l.header = nil
}

func (l *layout) row(r invoice.Row, s style, indent float64) {
	name := l.wrap(r.Name, s.userText(), itemWidth-indent)
	l.reserve(float64(len(name)) * s.height)
	l.draw(name[0], s, margin+indent+padding)
	l.cell(r.Quantity, s, margin+itemWidth, unitsWidth, true)
	l.cell(r.Price, s, margin+itemWidth+unitsWidth, priceWidth, true)
	l.cell(r.Amount, s, margin+width-amountWidth, amountWidth, true)
	l.y += s.height
	l.drawLines(name[1:], s, margin+indent)
}

func (l *layout) totals(inv *invoice.Invoice) {
	const height = 7
	row := func(name, amount string, s style) {
		l.cell(name, s, margin, width/2, false)
		l.cell(amount, s, margin+width/2, width/2, true)
		l.y += height
	}
	l.reserve(float64(len(inv.Taxes)+2) * height)
	row("Net", invoice.Grouped(inv.Net), plain(10, height, black))
	for _, t := range inv.Taxes {
		l.reserve(2 * height)
		row(t.Name+endName+" "+t.Percent+" %"+t.Note(), invoice.Grouped(t.Amount), plain(10, height, black))
	}
	l.doc.rule(margin, margin+width, l.y, black)
	row("Total", invoice.Grouped(inv.Total)+" "+inv.Currency, bold(11, height))
	if due := inv.AmountDue(); due != "" {
		l.reserve(2 * height)
		row("Your credit", "-"+invoice.Grouped(inv.Details.Credit), plain(10, height, black))
		row("Amount due", invoice.Grouped(due)+" "+inv.Currency, bold(11, height))
	}
}

// notes draws the balances of funds, unpriced usage, the seller's note and the invoice's sources.
func (l *layout) notes(inv *invoice.Invoice) {
	l.y += 6
	s := plain(9, lineHeight, black)
	for _, b := range inv.Balances {
		b.Name += endName
		l.paragraph(b.Text(inv.Currency), s, margin, width)
	}
	if len(inv.Unpriced) > 0 {
		l.paragraph("Not in the total, because the price book does not cover it:", s, margin, width)
	}
	for _, u := range inv.Unpriced {
		l.paragraph(u.String(), s, margin, width)
	}
	if note := inv.DepartureNote(); note != "" {
		l.paragraph(note, s, margin, width)
	}
	if strings.TrimSpace(inv.Details.Note) != "" {
		l.paragraph(inv.Details.Note, s.userText(), margin, width)
	}
	l.y += 4
	var books []string
	for _, b := range inv.Books() {
		books = append(books, fmt.Sprintf("the price book %s, SHA-256 %s", b.ID+b.Note(), b.SHA256))
	}
	l.paragraph(fmt.Sprintf("Computed from the log of tenant %s and %s. To check this invoice, run creto invoice verify.",
		inv.Tenant, strings.Join(books, " and ")), plain(7, 3.5, muted), margin, width)
}
