package dashboard

import (
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func newLog(w io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(w, nil)) }

func TestSince(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0:                               "0 s",
		999 * time.Millisecond:          "0 s",
		45 * time.Second:                "45 s",
		3*time.Minute + 20*time.Second:  "3 min 20 s",
		43*time.Minute + 20*time.Second: "43 min",
		time.Hour:                       "1 h",
		3*time.Hour + 7*time.Minute:     "3 h 7 min",
		50 * time.Hour:                  "2 d 2 h",
		400 * 24 * time.Hour:            "400 d",
	} {
		require.Equal(t, want, since(d))
	}
}

func TestAgo(t *testing.T) {
	require.Equal(t, "in 10 min", ago(time.Now().Add(10*time.Minute)))
	require.Equal(t, "3 h 5 min ago", ago(time.Now().Add(-3*time.Hour-5*time.Minute)))
}

func TestRate(t *testing.T) {
	for perSecond, want := range map[float64]string{
		100: "100/s", 2.5: "2.5/s", 0.1: "6/min", 0.001: "3.6/h",
	} {
		require.Equal(t, want, rate(perSecond))
	}
}

func TestCount(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567", -1000: "-1,000",
	} {
		require.Equal(t, want, count(n))
	}
}

func TestPieces(t *testing.T) {
	at := time.Date(2026, 1, 31, 15, 4, 5, 0, time.UTC)
	require.Equal(t,
		[]piece{
			{}, {Text: "Record 7", Record: "7"}, {Text: " is due at "}, {At: at}, {Text: " or "},
			{Text: "2026-13-31T15:04:05Z"}, {Text: "."},
		},
		pieces("Record 7 is due at 2026-01-31T15:04:05Z or 2026-13-31T15:04:05Z."),
	)
}

func TestChips(t *testing.T) {
	q := url.Values{
		"id": {"1", "2"}, "status": {"processing", "failed"}, "blocking": {"1"}, "topic": {"email"},
	}
	var shown []string
	for _, c := range chips(q) {
		shown = append(shown, c.Label+": "+c.Value)
		require.Len(t, c.Without, 3)
	}
	require.Equal(t,
		[]string{"Id: 1, 2", "Topic: email", "Status: In flight, Failed", "Blocks its key: yes"}, shown,
	)
	require.Equal(t, "50 selected", chips(url.Values{"id": make([]string, 50)})[0].Value)
}

// Every page repeats the ids of its filter in its links.
func TestTheNumberOfIDsIsLimited(t *testing.T) {
	h, _ := open(t, Options{})
	for n, status := range map[int]int{maxValues: http.StatusOK, maxValues + 1: http.StatusBadRequest} {
		q := url.Values{}
		for id := range n {
			q.Add("id", strconv.Itoa(id+1))
		}
		w := request(h, http.MethodGet, "/messages?"+q.Encode(), nil)
		require.Equal(t, status, w.Code)
		require.Less(t, w.Body.Len(), 200_000)
	}
}

func TestChart(t *testing.T) {
	now := time.Now()
	at := func(ago time.Duration, oldest time.Duration) sample {
		return sample{now.Add(-ago), map[string]time.Duration{"email": oldest}}
	}
	c := newAgeChart([]sample{
		at(time.Hour, 0), at(time.Hour-10*time.Second, 0), // then no process was running
		at(10*time.Second, 0), at(0, 2*time.Minute),
	}, "email", now)
	require.Equal(t, 2*time.Minute, c.Max)
	require.Equal(t, "M0.0 39.0L0.7 39.0M239.3 39.0L240.0 1.0", c.Line)
}

func TestSamplesAreBounded(t *testing.T) {
	var s statistics
	for i := range 1000 {
		s.add(snapshot{at: time.Unix(int64(i*5), 0)})
	}
	require.LessOrEqual(t, len(s.history()), int(chartSpan/sampleInterval)+1)
}

// The pages work without the scripts. Each has to stay small enough to be read.
func TestScriptIsShort(t *testing.T) {
	require.Less(t, strings.Count(string(assets["page.js"].content), "\n"), 150)
	require.Less(t, strings.Count(string(assets["live.js"].content), "\n"), 150)
}
