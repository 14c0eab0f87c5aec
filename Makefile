# The scripts of the targets are in scripts/. Each script also runs by itself.

# TIMEOUT limits the tests of one package. MODULES is how many modules are tested at a time, PACKAGES
# how many packages of each, and TESTS how many tests of a package: together more than a small machine
# has cores, because tests wait for servers and for leases to end. BENCH selects benchmarks.
TIMEOUT ?= 15m
MODULES ?= 2
PACKAGES ?= 3
TESTS ?= 4
BENCH ?= .

# The race detector leaves out SQLite's translated C, where it would take most of the time and find no
# fault of this repository. The other packages of modernc.org need it: without it there, it reports
# races in encoding/json that do not exist. Its check of pointers is off in all of them.
RACE_FLAGS = '-gcflags=modernc.org/...=-d=checkptr=0' \
	'-gcflags=modernc.org/sqlite/lib=-race=false -d=checkptr=0'

# make lint runs vet.
TEST_FLAGS = -vet=off -p $(PACKAGES) -parallel $(TESTS) -count=1 -timeout $(TIMEOUT)

.DEFAULT_GOAL := help
.PHONY: help setup test test-servers test-planner test-vitess soak lint vuln
.PHONY: bench bench-peers microbench cover screenshot example tidy clean

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

setup: ## install what the tests need: PostgreSQL, MariaDB, RabbitMQ, Chromium, a C compiler
	@scripts/setup.sh

# Some tests build a program or run other tests. With the same flags in GOFLAGS, they find in the
# cache what is compiled already. Optimising SQLite's C would take longer than its test.
test: setup ## test every module with the race detector, against real servers
	@CGO_ENABLED=1 CGO_CFLAGS=-O0 GOFLAGS="$$GOFLAGS -race $(RACE_FLAGS)" \
		scripts/each.sh -j $(MODULES) -x tests/bench -x tests/vitess/planner \
		go test $(TEST_FLAGS) ./...
	@cd tests && GOWORK=off go run ./internal/mysqltest/mysqlbin mysql >/dev/null || \
		echo "NOTHING WAS TESTED ON MYSQL"

test-servers: setup ## test what depends on the server, on many (SERVERS="postgres-13 mysql-9.6")
	@TIMEOUT=$(TIMEOUT) scripts/servers.sh $(SERVERS)

test-planner: setup ## let the planner of Vitess check that an application stays on one shard
	@cd tests/vitess/planner && GOWORK=off go test -count=1 .

test-vitess: setup ## test on two shards of Vitess; the first run builds it in a quarter of an hour
	@scripts/vitess.sh

soak: setup ## kill workers, cut connections, restart the server, set wrong clocks (CHAOS_FOR=10m)
	@scripts/soak.sh

vuln: ## check the dependencies for known vulnerabilities, if their database is reachable
	@scripts/vuln.sh

lint: ## run gofmt, vet, staticcheck, tidy checks and the checks of code size and imports
	@scripts/lint.sh

bench: setup ## compare the outbox with the limits, River and itself over time: about seven minutes
	@cd tests/bench && GOWORK=off go run . -quick
	@cd tests/bench && GOWORK=off go run ./steady

bench-peers: setup ## compare everything with every peer: hours; writes bench.json
	@cd tests/bench && GOWORK=off go run . -json ../../bench.json

microbench: setup ## run the Go benchmarks of every module (BENCH=regexp selects)
	@scripts/each.sh -x tests/bench -x tests/vitess/planner \
		go test -run '^$$' -bench '$(BENCH)' -benchmem -timeout 0 ./...

cover: setup ## measure coverage of the root module by its own and the integration tests
	@TIMEOUT=$(TIMEOUT) scripts/cover.sh

screenshot: ## make docs/dashboard.png, the screenshot in the README
	@cd tests && OUTBOX_SCREENSHOTS="$$PWD/../docs" GOWORK=off \
		go test -count=1 -run TestScreenshot ./dashboard

example: ## run the example program
	@go run ./example

tidy: ## go mod tidy in every module, and complete go.work.sum
	@scripts/each.sh "$(CURDIR)/scripts/tidy.sh"
	@go list -deps -test work >/dev/null

clean: ## remove the files that these targets write
	rm -f coverage.out
