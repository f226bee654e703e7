package reconcile

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/internal/table"
)

// MaxListed is the most entries in each list of a Result. The CSV file has all of them.
const MaxListed = 10_000

// Result is the outcome of a reconciliation. Its JSON form is stable.
type Result struct {
	From        time.Time `json:"from"`
	To          time.Time `json:"to"`
	Daily       bool      `json:"daily"` // entries are totals of a day and model, without a request ID
	Files       []File    `json:"files"`
	Deployments []string  `json:"deployments"` // whose calls the files must have

	Matched      uint64    `json:"matched"`
	Different    []Finding `json:"different"`
	OnlyProvider []Finding `json:"only_provider"`
	OnlyCreto    []Finding `json:"only_creto"`
	Counts       Counts    `json:"counts"`

	Rows         Rows      `json:"rows"`
	Skipped      []Skipped `json:"skipped"`
	SkippedFiles int       `json:"skipped_files"` // copies, manifests and the like
	// Incomplete names the formats of the reports whose last page is missing.
	Incomplete []string `json:"incomplete,omitempty"`

	Gaps []Gap `json:"gaps,omitempty"` // that overlap the period

	Repriced []Repriced `json:"repriced,omitempty"` // by currency

	Resolved uint64 `json:"resolved"`
	// Entry is the index of the event that records the result, or 0.
	Entry uint64 `json:"entry,omitempty,string"`
}

// Differs reports whether the provider's records and the log disagree.
func (r *Result) Differs() bool {
	return r.Counts.Different+r.Counts.OnlyProvider+r.Counts.OnlyCreto > 0
}

// Unchecked describes what the comparison could not cover.
func (r *Result) Unchecked() (problems []string) {
	if n := r.Rows.SkippedModel; n > 0 {
		const text = "charges of a model service were not compared (rows: %d); filter out those that are not model calls"
		problems = append(problems, fmt.Sprintf(text, n))
	}
	for _, format := range r.Incomplete {
		problems = append(problems, "the "+format+" report lacks its last page: every page says that more follow; download the rest")
	}
	if r.Counts.Outside > 0 && r.Rows.Skipped == r.Rows.Total {
		problems = append(problems, "the files have no row to compare in the period; check --from and --to")
	}
	return problems
}

// Counts has the full lengths of the lists of a Result, and what is in none of them.
type Counts struct {
	Different    uint64 `json:"different"`
	OnlyProvider uint64 `json:"only_provider"`
	OnlyCreto    uint64 `json:"only_creto"`

	Repeated   uint64 `json:"repeated_lines"` // the same as an earlier line
	Outside    uint64 `json:"outside_lines"`  // outside the period, and of no call in it
	Failed     uint64 `json:"failed_lines"`   // errors without usage, and of no call
	Probes     uint64 `json:"probe_lines"`    // of the gateway's own health checks
	Crossing   uint64 `json:"crossing_calls"` // ran past the end of the period and of the files
	OtherCalls uint64 `json:"other_deployment_calls"`
}

// Finding is a call, or a day and model, on which the provider and Creto disagree.
type Finding struct {
	RequestID  string    `json:"request_id"`
	Call       uint64    `json:"call,omitempty,string"`
	Time       time.Time `json:"time"`
	Model      string    `json:"model"`
	Deployment string    `json:"deployment,omitempty"`
	Caller     string    `json:"caller,omitempty"` // the provider's name for the credential
	Provider   *Figures  `json:"provider,omitempty"`
	Creto      *Figures  `json:"creto,omitempty"`
	Note       string    `json:"note,omitempty"`
	File       string    `json:"file,omitempty"`
	Line       int       `json:"line,omitempty"`
	Gap        uint64    `json:"gap,omitempty,string"` // the Entry of the Gap that can explain it
}

// Figures are exact decimals. One that a side does not state is empty.
type Figures struct {
	Input      string `json:"input_tokens,omitempty"`
	CacheRead  string `json:"cache_read_tokens,omitempty"`
	CacheWrite string `json:"cache_write_tokens,omitempty"`
	Output     string `json:"output_tokens,omitempty"`
	Cost       string `json:"cost,omitempty"`
	Currency   string `json:"currency,omitempty"`
}

func (s statement) figures() *Figures {
	f := new(Figures)
	if s.tokens {
		f.Input, f.Output = strconv.FormatInt(s.input, 10), strconv.FormatInt(s.output, 10)
	}
	if s.cache {
		f.CacheRead, f.CacheWrite = strconv.FormatInt(s.cacheRead, 10), strconv.FormatInt(s.cacheWrite, 10)
	}
	if s.priced {
		f.Cost, f.Currency = amountText(s.cost, s.currency), s.currency
	}
	return f
}

// The values of the CSV file's first column.
const (
	different    = "different"
	onlyProvider = "only_provider"
	onlyCreto    = "only_creto"
)

var findingColumns = []string{
	"result", "request_id", "call", "time", "model", "deployment", "caller", "note", "file_sha256", "line",
	"provider_input_tokens", "provider_cache_read_tokens", "provider_cache_write_tokens", "provider_output_tokens", "provider_cost", "provider_currency",
	"creto_input_tokens", "creto_cache_read_tokens", "creto_cache_write_tokens", "creto_output_tokens", "creto_cost", "creto_currency",
}

// report collects a Result, and writes each finding to the CSV file.
type report struct {
	Result
	csv *csv.Writer
}

// add records a finding. file is nil if no line is about it.
func (r *report) add(class string, f Finding, file *File) {
	list, count := &r.Different, &r.Counts.Different
	switch class {
	case onlyProvider:
		list, count = &r.OnlyProvider, &r.Counts.OnlyProvider
	case onlyCreto:
		list, count = &r.OnlyCreto, &r.Counts.OnlyCreto
	}
	var call, digest, line string
	if f.Call != 0 {
		call = fmt.Sprint(f.Call)
	}
	if file != nil {
		f.File, digest, line = file.Name, file.SHA256, fmt.Sprint(f.Line)
	}
	if *count++; len(*list) < MaxListed {
		*list = append(*list, f)
	}
	row := []string{class, f.RequestID, call, f.Time.Format(time.RFC3339), f.Model, f.Deployment, f.Caller, f.Note, digest, line}
	for i, cell := range row {
		row[i] = table.SpreadsheetText(cell, " \"\t\r\n")
	}
	for _, side := range []*Figures{f.Provider, f.Creto} {
		side = cmp.Or(side, new(Figures))
		row = append(row, side.Input, side.CacheRead, side.CacheWrite, side.Output, side.Cost, table.SpreadsheetText(side.Currency, " "))
	}
	_ = r.csv.Write(row) // finish returns the error
}

func (r *report) finish() error {
	for _, list := range []*[]Finding{&r.Different, &r.OnlyProvider, &r.OnlyCreto} {
		*list = append([]Finding{}, *list...)
		slices.SortStableFunc(*list, func(a, b Finding) int { return a.Time.Compare(b.Time) })
	}
	r.csv.Flush()
	return r.csv.Error()
}
