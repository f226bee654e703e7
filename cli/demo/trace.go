package demo

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/meter/trace"
)

// traceFile finds the recorded traffic: CRETO_DATA names its folder, else it lies in ../shared/data beside the repository
// that the working directory is the root of. An empty path means that there is none.
func traceFile(getenv func(string) string) string {
	const name = "azure-llm-code.csv"
	dir := getenv("CRETO_DATA")
	if dir == "" {
		dir = filepath.Join("..", "shared", "data")
	}
	path := filepath.Join(dir, name)
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	return path
}

// Shape of the recorded hour: quantiles of gaps and tokens, closer where the tail is long. Requests come
// in bursts; the longest silence is over three minutes.
var (
	traceQuantiles = []float64{0, 0.01, 0.05, 0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 0.995, 0.998, 0.9995, 1}
	traceGapMicros = []float64{5, 22, 87, 208, 2076, 63784, 103987, 272778, 400763, 2204598, 8406082, 40301602, 123429821, 217168951}
	traceInput     = []float64{3, 17, 75, 147, 578, 1469, 2744, 5186, 7302, 7436, 7436, 7436, 7437, 7437}
	traceOutput    = []float64{6, 6, 6, 7, 9, 13, 24, 55, 90, 249, 343, 666, 871, 1899}
)

// traceRows is how many requests the recorded hour has.
const traceRows = 8819

// madeTrace generates n requests (0 = as many as the recorded hour has) of the recorded hour's shape, the same ones every
// time.
func madeTrace(n int) []trace.Request {
	if n <= 0 {
		n = traceRows
	}
	random := rand.New(rand.NewPCG(2023, 1116)) //nolint:gosec // traffic, not a secret
	rows := make([]trace.Request, n)
	var at time.Duration
	for i := range rows {
		if i > 0 {
			at += time.Duration(quantile(traceGapMicros, random.Float64())) * time.Microsecond
		}
		rows[i] = trace.Request{After: at, Input: uint64(quantile(traceInput, random.Float64())), Output: uint64(quantile(traceOutput, random.Float64()))}
	}
	return rows
}

// quantile reads the value at p, 0 ≤ p < 1, between the known quantiles by straight lines.
func quantile(values []float64, p float64) float64 {
	i := 1
	for traceQuantiles[i] <= p {
		i++
	}
	share := (p - traceQuantiles[i-1]) / (traceQuantiles[i] - traceQuantiles[i-1])
	return values[i-1] + share*(values[i]-values[i-1])
}

// tokensOf sums the tokens of rows.
func tokensOf(rows []trace.Request) (input, output uint64) {
	for _, r := range rows {
		input += r.Input
		output += r.Output
	}
	return input, output
}
