package policy

import (
	"testing"
	"time"
	_ "time/tzdata" // the machine may have none

	"github.com/stretchr/testify/require"
)

// time.Date gives the wrong end where the clocks skip or repeat an hour, midnight or a day.
func TestQuietHoursFollowTheClocks(t *testing.T) {
	const (
		layout  = "2006-01-02 15:04:05 -0700"
		berlin  = "Europe/Berlin"       // 2026-03-29 02:00 → 03:00; 2026-10-25 03:00 → 02:00
		havana  = "America/Havana"      // 2026-03-08 00:00 → 01:00; 2026-11-01 01:00 → 00:00
		howe    = "Australia/Lord_Howe" // changes by half an hour: 2026-10-04 02:00 → 02:30
		samoa   = "Pacific/Apia"        // had no 2011-12-30
		sending = ""
	)
	for _, tt := range []struct{ name, zone, from, to, now, want string }{
		{"by day", berlin, "22h", "8h", "2026-06-01 12:00:00 +0200", sending},
		{"in the evening", berlin, "22h", "8h", "2026-06-01 23:30:00 +0200", "2026-06-02 08:00:00 +0200"},
		{"after midnight", berlin, "22h", "8h", "2026-06-02 00:00:00 +0200", "2026-06-02 08:00:00 +0200"},
		{"from is included", berlin, "22h", "8h", "2026-06-01 22:00:00 +0200", "2026-06-02 08:00:00 +0200"},
		{"to is not", berlin, "22h", "8h", "2026-06-02 08:00:00 +0200", sending},
		{"a second before", berlin, "22h", "8h", "2026-06-01 21:59:59 +0200", sending},
		{"a siesta", berlin, "13h30m", "15h", "2026-06-01 14:00:00 +0200", "2026-06-01 15:00:00 +0200"},
		{"outside of it", berlin, "13h30m", "15h", "2026-06-01 13:00:00 +0200", sending},
		{"until midnight", berlin, "20h", "0h", "2026-06-01 21:00:00 +0200", "2026-06-02 00:00:00 +0200"},
		{"until 24 h", berlin, "20h", "24h", "2026-06-01 21:00:00 +0200", "2026-06-02 00:00:00 +0200"},
		{"over a day", berlin, "-2h", "32h", "2026-06-01 23:00:00 +0200", "2026-06-02 08:00:00 +0200"},
		{"none", berlin, "8h", "8h", "2026-06-01 08:00:00 +0200", sending},
		{"none at midnight", berlin, "0h", "0h", "2026-06-01 00:00:00 +0200", sending},

		{"a short night", berlin, "22h", "8h", "2026-03-28 23:00:00 +0100", "2026-03-29 08:00:00 +0200"},
		{"the end is skipped", berlin, "22h", "2h30m", "2026-03-28 23:00:00 +0100", "2026-03-29 03:00:00 +0200"},
		{"the end is the gap's", berlin, "22h", "2h", "2026-03-28 23:00:00 +0100", "2026-03-29 03:00:00 +0200"},
		{"all of it is skipped", berlin, "2h", "2h30m", "2026-03-29 01:59:59 +0100", sending},
		{"it begins in the gap", berlin, "2h30m", "6h", "2026-03-29 03:00:00 +0200", "2026-03-29 06:00:00 +0200"},
		{"midnight is skipped", havana, "20h", "0h", "2026-03-07 23:00:00 -0500", "2026-03-08 01:00:00 -0400"},
		{"half an hour is skipped", howe, "22h", "2h15m", "2026-10-03 23:00:00 +1030", "2026-10-04 02:30:00 +1100"},
		{"a day is skipped", samoa, "22h", "8h", "2011-12-29 23:00:00 -1000", "2011-12-31 08:00:00 +1400"},

		{"a long night", berlin, "22h", "8h", "2026-10-24 23:00:00 +0200", "2026-10-25 08:00:00 +0100"},
		{"the end occurs twice", berlin, "22h", "2h30m", "2026-10-24 23:00:00 +0200", "2026-10-25 02:30:00 +0200"},
		{"between the two ends", berlin, "22h", "2h30m", "2026-10-25 02:45:00 +0200", sending},
		{"quiet again", berlin, "22h", "2h30m", "2026-10-25 02:10:00 +0100", "2026-10-25 02:30:00 +0100"},
		{"the end is where it repeats", berlin, "22h", "3h", "2026-10-24 23:00:00 +0200", "2026-10-25 03:00:00 +0100"},
		{"midnight occurs twice", havana, "20h", "0h", "2026-10-31 23:00:00 -0400", "2026-11-01 00:00:00 -0400"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			zone, err := time.LoadLocation(tt.zone)
			require.NoError(t, err)
			from, err := time.ParseDuration(tt.from)
			require.NoError(t, err)
			to, err := time.ParseDuration(tt.to)
			require.NoError(t, err)
			now, err := time.Parse(layout, tt.now)
			require.NoError(t, err)

			got := QuietUntil(now.In(zone), from, to)
			if tt.want == sending {
				require.Zero(t, got)
				return
			}
			require.Equal(t, tt.want, got.Format(layout))
			require.Zero(t, QuietUntil(got, from, to), "the end is not quiet")
		})
	}
}

// TestQuietUntilAgreesWithTheClock compares every minute of two days on which the clocks change
// with what the clocks show.
func TestQuietUntilAgreesWithTheClock(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	for _, date := range []time.Time{time.Date(2026, 3, 28, 12, 0, 0, 0, zone), time.Date(2026, 10, 24, 12, 0, 0, 0, zone)} {
		for _, hours := range [][2]int{{22, 8}, {22, 2}, {1, 3}, {2, 3}, {3, 2}} {
			quiet := func(at time.Time) bool {
				h := at.Hour()
				if hours[0] < hours[1] {
					return h >= hours[0] && h < hours[1]
				}
				return h >= hours[0] || h < hours[1]
			}
			for minute := range 24 * 60 {
				now := date.Add(time.Duration(minute) * time.Minute)
				want := now
				for quiet(want) {
					want = want.Add(time.Minute)
				}
				got := QuietUntil(now, time.Duration(hours[0])*time.Hour, time.Duration(hours[1])*time.Hour)
				if got.IsZero() {
					got = now
				}
				require.True(t, want.Equal(got), "%v %v: want %v, got %v", hours, now, want, got)
			}
		}
	}
}

// 2040 is beyond the listed transitions of every zone database. With Go's own, so is 2028.
func TestQuietHoursEndOnTheLastDayOfALeapYear(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	for _, date := range []int{30, 31} {
		now := time.Date(2040, 12, date, 23, 0, 0, 0, zone)
		require.Equal(t, now.Add(9*time.Hour), QuietUntil(now, 22*time.Hour, 8*time.Hour))
	}
}
