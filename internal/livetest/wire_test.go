package livetest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/stretchr/testify/require"
)

func init() { testnet.Offline() }

func TestRequestsArePacedAndStopAtTheCap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, caught := time.Now(), &catcher{TB: t}
		var arrivals []time.Duration
		mock := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrivals = append(arrivals, time.Since(start)) })
		w := &wire{next: direct{mock}, limits: &limits{pace: time.Second, cap: 4}}
		r := newRun(context.Background(), caught, mockURL, sample, w)
		post := func(body string) error {
			_, err := r.Client.Post(mockURL, "application/json", strings.NewReader(body))
			return err
		}
		require.NoError(t, post(`[{"to":"a"},{"to":"b","cc":["c"]}]`))
		require.ErrorContains(t, post(`{"To":"a","Cc":"b"}`), "cap of 4")
		require.NoError(t, post(`{}`))
		require.ErrorContains(t, post(`{}`), "cap of 4")
		require.Equal(t, []time.Duration{0, time.Second}, arrivals)
		require.Len(t, caught.failures, 2)
		require.Error(t, r.Context().Err())
	})
}

func TestAListIsReadButNeverShown(t *testing.T) {
	mock := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `["Your code is 4711"]`) })
	inMemory(t, mock, sample, &limits{}, func(r *Run) {
		var subjects []string
		require.True(r, r.Get(mockURL+"/emails?limit=1", "Authorization", "key", &subjects))
		require.Len(r, subjects, 1)
		require.NotContains(r, r.Exchanges()[0].String(), "4711")
	})
}

// This test only builds the transports, and makes no request.
func TestOnlyARunWithoutAnOverrideCanLeaveTheMachine(t *testing.T) {
	for _, override := range []string{"https://provider.invalid", "http://192.0.2.1", "mocks", ":"} {
		_, err := network(override)
		require.Error(t, err, override)
	}
	rehearsal, err := network("http://127.0.0.1:1")
	require.NoError(t, err)
	require.Nil(t, rehearsal.DialContext, "it must use the resolver that testnet.Offline has disabled")
}
