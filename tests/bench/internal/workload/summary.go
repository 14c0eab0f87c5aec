package workload

import (
	"slices"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
)

// column is a contender of the summary, with the contender that runs its transactions without a
// message.
type column struct{ name, plain string }

var (
	onPostgres = []column{{defaults, plainGORM}, {raw, plainPgx}, {river, plainPgx}, {watermill, plainPgx}}
	onMySQL    = []column{{defaults, plainGORM}, {rawMySQL, plainGORM}}
)

// Summary returns the table of docs/performance.md.
func Summary() report.Overview {
	return report.Overview{
		Head: []string{"Case", "This library", "Hand-written", "River", "Watermill"},
		Rows: slices.Concat(
			everywhere("PostgreSQL", "", onPostgres),
			[]report.Row{
				variant("Backlog with `DeleteSent`", "C1", "outbox-delete"),
				variant("Backlog with idempotency keys", "C1", "outbox-keys"),
				variant("Backlog with 10,000 ordering keys", "C1", "outbox-order-10000"),
				variant("Backlog with `Fair` and 10,000 tenants", "C1", "outbox-fair-10000"),
				{Title: "Backlog in a table full of sent rows", Cells: []report.Cell{
					{Value: rate("F-sent", ours), Base: rate("F-plain", ours)},
				}},
				row("Enqueue only, transactions/s", onPostgres, func(c column) report.Cell {
					return report.Cell{Value: rate("A8", c.name), Base: rate("A8", c.plain)}
				}),
				row("Enqueue only, client CPU added, µs", onPostgres, func(c column) report.Cell {
					return report.Cell{Value: ref("A8", c.name, ClientCPU), Minus: ref("A8", c.plain, ClientCPU)}
				}),
				row("Enqueue 1,000 at a time, messages/s", onPostgres, func(c column) report.Cell {
					return report.Cell{Value: rate("B", c.name)}
				}),
				delays("Another process with `WakeUp`, delay in ms", "E", []column{{name: "outbox-wake"}}),
			},
			everywhere("PostgreSQL, 1 ms away", "net-", onPostgres),
			everywhere("MySQL", "mysql-", onMySQL),
			[]report.Row{
				{Title: "Backlog, if the hand-written queue stores ids too", Cells: []report.Cell{
					{Value: rate("mysql-C1", defaults), Base: rate("mysql-C1", "raw-mysql-ids")},
					{Value: rate("mysql-C1", "raw-mysql-ids")},
				}},
				variant("Backlog with 10,000 ordering keys", "mysql-C1", "outbox-order-10000"),
				variant("Backlog with `Fair` and 10,000 tenants", "mysql-C1", "outbox-fair-10000"),
			},
			everywhere("MySQL, 1 ms away", "mysql-net-", onMySQL),
			[]report.Row{{Title: "MariaDB"}, backlogRow("mariadb-C1", onMySQL)},
		),
	}
}

// everywhere returns a heading and the rows of the cases with a prefix.
func everywhere(heading, prefix string, columns []column) []report.Row {
	return []report.Row{
		{Title: heading},
		row("Whole life at full speed, transactions/s", columns, func(c column) report.Cell {
			return report.Cell{Value: rate(prefix+"L8", c.name), Base: rate(prefix+"L8", c.plain)}
		}),
		delays("Whole life at full speed, delay in ms", prefix+"L8", columns),
		delays("Whole life at 200/s, delay in ms", prefix+"L200", columns),
		backlogRow(prefix+"C1", columns),
	}
}

func row(title string, columns []column, cell func(column) report.Cell) report.Row {
	r := report.Row{Title: title}
	for _, c := range columns {
		r.Cells = append(r.Cells, cell(c))
	}
	return r
}

func delays(title, name string, columns []column) report.Row {
	return row(title, columns, func(c column) report.Cell {
		return report.Cell{Value: ref(name, c.name, P50), Second: ref(name, c.name, P99)}
	})
}

// backlogRow compares drains with that of the hand-written queue, which is the second column.
func backlogRow(name string, columns []column) report.Row {
	r := row("Backlog, messages/s", columns, func(c column) report.Cell {
		return report.Cell{Value: rate(name, c.name), Base: rate(name, columns[1].name)}
	})
	r.Cells[1].Base = report.Ref{}
	return r
}

// variant compares the drain of this library with an option to that with the defaults.
func variant(title, name, contender string) report.Row {
	return report.Row{Title: title, Cells: []report.Cell{{Value: rate(name, contender), Base: rate(name, defaults)}}}
}
