# On a new Debian 12 or Ubuntu machine with Rust, run `make setup` first, or any target that includes it. It installs
# system packages, ONNX Runtime and models. Without root, it prints the command for missing packages and stops. It skips
# what is there already. All times in this file are for a machine with two cores.

SHELL := /bin/bash
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# A newly installed Rust is not yet on the PATH of the shell that installed it.
export PATH := $(PATH):$(HOME)/.cargo/bin

SEEDS ?= 100
FIRST := $(or $(FIRST),$(strip $(shell od -An -N4 -tu4 /dev/urandom)))
SAMPLE ?= 300
PARTS ?= 1
PART ?= 1
DIFF ?=
# Defaults for the campaigns: the seed, numbers of faults, durations. CAMPAIGN_FLAGS can hold further options, such as
# `-o json` or `--data-dir DIR`.
SEED ?= 1
KILLS ?= 100
IMAGES ?= 200
IMAGES_ALL ?= 50
SECONDS_EACH ?= 300
MINUTES ?= 120
BENCH_SECONDS ?= 120
OVERLOAD_SECONDS ?= 300
CAMPAIGN_FLAGS ?=
# With options here, `make demo` runs `rebound dev` with them.
DEMO_FLAGS ?=
PYTEST_FLAGS ?=
# The architectures for which `make package` makes a worker's archive.
WORKERS ?= x86_64 aarch64
# docs/internals/data.md says where the files in ../shared/data come from.
PHOTOS ?= $(or $(wildcard ../shared/data/photos/grocery-store),agent/assets/shelves)
# Photos of real shelves and the pictures of their products, for benchmarks.
SHELF_PHOTOS ?= ../shared/data/shelves/crisps/photos
SHELF_PICTURES ?= ../shared/data/shelves/crisps/packshots
# Training: the folder with the photos that agent/train/README.md names, the steps of each model, and a Python with PyTorch
# if you have one.
DATA ?= ../shared/data
FINDER_STEPS ?= 2000
DESCRIBER_STEPS ?= 1100
PRICES_STEPS ?= 11200
TRAIN_PYTHON ?=

# Cargo's flags for the programs as they ship, and for the quick build of the demo and the tests.
SHIP := --release --locked
CARGO_FLAGS := $(shell cat .config/quick.flags)
# The package P alone. The client turns on the feature grpc of rebound-proto, or cargo would build proto and core anew.
# For a few tests it is not optimised, so that an edit compiles sooner.
PACKAGE = -p $(P) -p rebound-client -E 'package(=$(P))' $(if $(ONLY),--config profile.release.package.$(P).opt-level=0)
# The packages with the programs that the demo runs.
DEMO := -p rebound -p rebound-agent

# Begin each recipe line that compiles, or runs what was compiled, with $(ENV). It loads this site's settings, if there
# are any: a target directory outside the clone, and prebuilt libraries.
REBOUND_SITE_ENV ?= ../shared/tools/env.sh
ENV := if [ -f "$(REBOUND_SITE_ENV)" ]; then REBOUND_QUIET=1 source "$(REBOUND_SITE_ENV)"; fi;
REBOUND := "$${CARGO_TARGET_DIR:-target}/release/rebound"
PYTEST := "$$(bash deploy/setup.sh python --web | tail -n 1)" -m pytest
# Runs the long tests in Rust that the rest of the line names, one after another.
LONG := bash tests/nextest.sh $(CARGO_FLAGS) --workspace --tests --profile long --run-ignored all --no-capture
PACKAGE_DIR := $$(realpath -m "$${CARGO_TARGET_DIR:-target}")/package
PACK := bash deploy/package.sh $(if $(WITH),--with agent/recognisers/$(WITH))

.PHONY: help
help: ## What can be made (this list)
	@echo "Rebound: runs a model on bursts of photos, on the cheapest EC2 machines that meet the deadline."
	@echo
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))

.PHONY: rust
rust:
	@command -v cargo >/dev/null || { \
		echo "Rust is missing: cargo is not on the PATH."; \
		echo "Install it with rustup (see https://rustup.rs), then run this again:"; \
		echo "  curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile default"; \
		exit 1; } >&2

.PHONY: setup
setup: rust ## System packages, ONNX Runtime and models; 1 to 2 minutes once, then a second
	@echo "setup: system packages, ONNX Runtime, models. 1 to 2 minutes the first time, then a second."
	@bash deploy/setup.sh system
	@$(ENV) bash deploy/setup.sh rocksdb
	@bash deploy/setup.sh runtime
	@bash deploy/setup.sh models

.PHONY: tools
tools: ## What the campaigns need that break networks, disks and clocks, if root asks; half a minute once
	@bash deploy/setup.sh campaigns

.PHONY: runtime
runtime: ## ONNX Runtime's library alone; under a minute once
	@echo "runtime: fetches ONNX Runtime's library. Under a minute the first time."
	@bash deploy/setup.sh runtime

.PHONY: models
models: ## The recognisers' models alone; under a minute once
	@echo "models: puts the recognisers' models in place. Under a minute the first time."
	@bash deploy/setup.sh models

.PHONY: build
build: setup ## All programs, as they ship; the EC2 SDK needs 9 GB of memory
	@echo "build: compiles all programs with full optimisation."
	@$(ENV) cargo build $(SHIP) --workspace --bins

.PHONY: quick
quick: setup ## All programs as the tests use them: compiled sooner, and slower
	@$(ENV) cargo build $(CARGO_FLAGS) --workspace --bins

.PHONY: demo
demo: setup ## A cluster buys spot machines in a played cloud, reads shelf photos, and rebounds to on-demand; the README has the times
	@echo "demo: compiles rebound and rebound-agent, in about 15 minutes on two slow cores the first time. Then it runs them."
	@$(ENV) cargo build $(CARGO_FLAGS) $(DEMO) --bins
	@$(ENV) $(REBOUND) $(if $(DEMO_FLAGS),dev $(DEMO_FLAGS),demo)

.PHONY: test-tools
test-tools: setup
	@bash deploy/setup.sh nextest
	@bash deploy/setup.sh python
	@bash deploy/setup.sh python --moto || echo "Tests of what moto answers for will be skipped."
	@bash deploy/setup.sh programs
	@bash deploy/setup.sh bubblewrap "$$(uname -m)" >/dev/null || echo "Tests that make a package will fail."
	@bash deploy/setup.sh mdbook >/dev/null
	@bash deploy/setup.sh python --web
	@bash deploy/setup.sh node || echo "Tests of accessibility will be skipped."
	@bash deploy/setup.sh monitoring || echo "Tests with Prometheus will be skipped."
	@bash deploy/setup.sh s3 || echo "The test with SeaweedFS will be skipped."
	@bash deploy/setup.sh terraform || echo "Tests of deploy/aws with OpenTofu will be skipped."

# Programs and tests in one go: while one core compiles the EC2 SDK for minutes, the other has the tests.
.PHONY: test-build
test-build: test-tools
	@$(ENV) cargo build $(CARGO_FLAGS) --workspace --bins --tests

.PHONY: test
test: test-build ## Unit, script, simulation, process and browser tests; the README has the times
	@$(ENV) bash tests/run.sh usual "$(CARGO_FLAGS)" $(PYTEST_FLAGS)

.PHONY: test-extra
test-extra: test-build ## What CI adds to make test: 60 seeds, short benchmarks, random requests to the API, checks of Terraform files
	@$(ENV) bash tests/run.sh extra "$(CARGO_FLAGS)"

.PHONY: test-rust
test-rust: $(if $(P),setup,test-build) ## The tests in Rust alone; ONLY=name chooses some; P=rebound-core builds only that package
	@bash deploy/setup.sh nextest
	@$(ENV) bash tests/nextest.sh $(CARGO_FLAGS) $(if $(P),$(PACKAGE),--workspace) --tests $(ONLY)

.PHONY: test-large
test-large: test-build ## Fetches the recogniser shelf-large (1.5 GB) into a temporary folder, and tries it on a real photo
	@$(ENV) $(LONG) shelf_large_is_converted

.PHONY: test-aws
test-aws: test-tools quick ## deploy/aws on an imitated AWS, from the first apply to the destroy, with machines in namespaces; as root
	@$(ENV) $(PYTEST) tests/aws $(PYTEST_FLAGS)

.PHONY: test-boot
# The quick build may need a RocksDB that the guest lacks.
test-boot: test-tools build ## The user data and the units under real systemd and cloud-init, in qemu; as root
	@bash tests/aws/qemu/prepare.sh
	@$(ENV) $(PYTEST) tests/aws/boot_in_qemu.py $(PYTEST_FLAGS)

.PHONY: test-arm
test-arm: test-tools quick worker-aarch64 ## The worker's archive for arm64 under qemu: it joins, and names the same products as on x86-64
	@bash deploy/setup.sh qemu
	@$(ENV) REBOUND_PACKAGES="$${OUT:-$(PACKAGE_DIR)}" $(PYTEST) tests/aws/arm_in_qemu.py $(PYTEST_FLAGS)

.PHONY: test-web
test-web: test-tools quick ## The tests of the HTTP API and of the pages alone; PYTEST_FLAGS="-k jobs" chooses some
	@$(ENV) $(PYTEST) tests/web $(PYTEST_FLAGS)

.PHONY: test-browsers
test-browsers: test-tools quick ## One visit of a rep in WebKit and in Firefox; installs both
	@bash deploy/setup.sh browsers
	@$(ENV) xvfb-run --auto-servernum $(PYTEST) tests/web/other_browsers.py $(PYTEST_FLAGS)

.PHONY: test-from
test-from: test-tools quick ## People, sessions and queued photos in a rolling upgrade from the programs in OLD=DIR
	@[ -x "$(OLD)/rebound" ] || { echo "test-from: OLD=DIR must have rebound and rebound-agent of an earlier release" >&2; exit 1; }
	@$(ENV) REBOUND_OLD_BIN="$(OLD)" $(PYTEST) tests/web/old_release.py $(PYTEST_FLAGS)

.PHONY: fuzz-phones
fuzz-phones: test-tools quick ## Two tenants on one phone with a bad network, in Chromium, for SEEDS=100 seeds from FIRST
	@$(ENV) REBOUND_SEEDS=$(FIRST):$(SEEDS) $(PYTEST) tests/web/test_phone_storms.py $(PYTEST_FLAGS)

.PHONY: openapi
openapi: quick ## Writes docs/openapi.json anew from the routes, and from it the types of the client for Python
	@$(ENV) $(PYTEST) -q tests/web/test_door.py -k committed_openapi --write-openapi
	@$(ENV) $(PYTEST) -q tests/web/test_client.py -k types --write-openapi

.PHONY: test-long
test-long: test-build ## Tests that take a minute or more each: markets on real processes, servers that stand still, overload; 30 minutes
	@echo "test-long: markets on real processes, servers that stand still, clocks that jump, overload. About 30 minutes."
	@$(ENV) $(LONG) -E 'test(/^(long|same_shelf)::/)'
	@$(ENV) REBOUND_API_EXAMPLES=20 $(PYTEST) tests/web/test_schema.py

.PHONY: package
package: setup ## A .deb and a .tar.gz with all that a machine needs, and a small archive for each of WORKERS, in target/package; built anew, so that it can be repeated; WITH=shelf-large adds that recogniser
	@echo "package: compiles all programs apart from other builds, and packs them."
	@bash deploy/setup.sh program age
	@bash deploy/setup.sh mdbook >/dev/null
	@[[ "$(WITH)" =~ ^(shelf-large)?$$ ]] || { echo "package: WITH can only be shelf-large" >&2; exit 1; }
	@for machine in $(WORKERS); do [ $$machine = "$$(uname -m)" ] || bash deploy/setup.sh cross $$machine >/dev/null || exit 1; done
	@$(ENV) target="$(PACKAGE_DIR)"; \
		CARGO_INCREMENTAL=0 cargo build $(SHIP) --workspace --bins --target-dir "$$target" && \
		$(if $(WITH),"$$target/release/rebound-agent" fetch $(WITH) --recognisers agent/recognisers $(if $(FROM),--from "$(FROM)") &&) \
		$(PACK) "$$target/release" "$${OUT:-$$target}"
	@$(if $(WORKERS),$(MAKE) $(WORKERS:%=worker-%))

.PHONY: test-package
test-package: package ## Installs the .deb on a new Debian without sources, and runs the demo and the README's scenario there; as root
	@bash deploy/setup.sh program mmdebstrap
	@$(ENV) bash tests/installed.sh "$${OUT:-$(PACKAGE_DIR)}"

.PHONY: worker-x86_64 worker-aarch64
worker-x86_64 worker-aarch64: worker-%: setup
	@$(ENV) set -e; target="$(PACKAGE_DIR)"; other=; \
		if [ $* != "$$(uname -m)" ]; then other=$*-unknown-linux-gnu; cross="$$(bash deploy/setup.sh cross $*)"; eval "$$cross"; fi; \
		CARGO_INCREMENTAL=0 cargo build $(SHIP) -p rebound-agent --bins $${other:+--target $$other} --target-dir "$$target"; \
		$(PACK) --worker $* "$$target/$$other/release" "$${OUT:-$$target}"

.PHONY: docs
docs: ## The manual as a site with search, in target/manual; fails on a dead link; seconds
	@python3 deploy/manual.py target/manual
	@echo "docs: open target/manual/index.html"

.PHONY: proto
proto: setup ## Writes the code and the descriptors in proto/src anew from the .proto files
	@$(ENV) WRITE_PROTO=1 cargo test $(CARGO_FLAGS) -p rebound-proto --features grpc --test all

.PHONY: reference
reference: quick ## Writes the pages on commands, settings and metrics in docs/reference anew from the code
	@$(ENV) WRITE_REFERENCE=1 cargo test $(CARGO_FLAGS) -p rebound-tests --test all reference::

.PHONY: features
features: rust ## Writes lib/workspace-hack/Cargo.toml anew: after dependencies or their features have changed; 3 minutes once
	@cargo hakari --version >/dev/null 2>&1 || { $(ENV) cargo install cargo-hakari --locked --target-dir "$${CARGO_TARGET_DIR:-target}/hakari"; }
	@cargo hakari generate

.PHONY: check
check: setup ## Before each commit: format, rules for files, and lint and unit tests of what changed, or of all SINCE=main
	@bash deploy/setup.sh nextest
	@$(ENV) bash tests/check.sh $(CARGO_FLAGS)

.PHONY: lint lint-format lint-python lint-pages
lint: setup lint-format lint-python lint-pages ## Format, shell syntax, ruff, mypy, eslint, tsc and clippy (warnings are errors); some minutes once
	@$(ENV) cargo clippy $(CARGO_FLAGS) --workspace --all-targets -- -D warnings

lint-format: rust
	@cargo fmt --version >/dev/null 2>&1 && cargo clippy --version >/dev/null 2>&1 \
		|| rustup component add rustfmt clippy
	@for script in .ci/run .config/*.sh $$(find . -name '*.sh' -not -path './target/*' -not -path './node_modules/*' -not -path './.*'); do \
		bash -O extglob -n "$$script" || exit 1; \
	done
	@cargo fmt --all --check

lint-python:
	@bash deploy/setup.sh python --web >/dev/null
	@bash deploy/setup.sh python --moto >/dev/null
	@set -e; python=$$(bash deploy/setup.sh python --lint | tail -n 1); cd agent/train; \
	for folder in . ../../{tests/old-data,tests/web,tests/aws,deploy/aws,deploy/{licences,manual}.py,clients/python,cli/src/versions}; do \
		"$$python" -m ruff format --config pyproject.toml --check --quiet $$folder; \
		"$$python" -m ruff check --config pyproject.toml --quiet $$folder; "$$python" -m mypy $$folder; \
	done

lint-pages:
	@bash deploy/setup.sh node
	@npm run --silent lint

.PHONY: deny
deny: rust ## Dependencies: licences, sources, doubles, each exception with its reason; seconds, and 10 minutes once without micromamba
	@deny="$$(bash deploy/setup.sh deny)" && "$$deny" --locked check bans licenses sources

.PHONY: release-check
release-check: ## All checks that are too long for CI; some hours, as root; resumes where it stopped; ONLY="aws planted" chooses some
	@$(ENV) bash tests/release-check.sh $(ONLY)

.PHONY: fuzz
fuzz: quick ## The whole system in simulation, SEEDS=100 fresh seeds of faults, or from FIRST on; a few seconds a seed
	@echo "fuzz: $(SEEDS) seeds from $(FIRST) on, a few seconds each. Repeat them with: make fuzz FIRST=$(FIRST) SEEDS=$(SEEDS)"
	@$(ENV) $(REBOUND) sim fuzz --first $(FIRST) --seeds $(SEEDS)

.PHONY: fuzz-liveness
fuzz-liveness: quick ## Parts of the simulated cloud stay broken, and photos must be read all the same; SEEDS and FIRST as for fuzz
	@echo "fuzz-liveness: $(SEEDS) seeds from $(FIRST) on, a few seconds each."
	@$(ENV) $(REBOUND) sim fuzz --liveness --first $(FIRST) --seeds $(SEEDS)

.PHONY: fuzz-visits
fuzz-visits: setup ## Whole visits with uploads, reports, facts and backups in simulation; SEEDS and FIRST as for fuzz, TRACE=1 shows each event
	@echo "fuzz-visits: $(SEEDS) seeds from $(FIRST) on, a few seconds each."
	@$(ENV) FIRST=$(FIRST) SEEDS=$(SEEDS) cargo test $(CARGO_FLAGS) -p rebound-visits --lib visits_come_through_storms -- --nocapture

.PHONY: fuzz-backups
fuzz-backups: setup ## One object of the file store or the backups is removed, damaged or withheld; options as for fuzz-visits
	@echo "fuzz-backups: $(SEEDS) seeds from $(FIRST) on."
	@$(ENV) FIRST=$(FIRST) SEEDS=$(SEEDS) cargo test $(CARGO_FLAGS) -p rebound-visits --lib visits_come_through_any_one_mishap -- --nocapture

.PHONY: planted
planted: setup tools ## Builds with bugs on purpose, each of which the simulator or tests must find; an hour or more
	@echo "planted: builds with planted bugs, apart from the good binaries, and hunts each, 200 seeds at most. An hour or more."
	@$(ENV) bash tests/planted/hunt.sh

.PHONY: weeks
weeks: test-build ## A wave on each weekday of four simulated weeks, with and without foresight; half a minute
	@echo "weeks: four simulated weeks of morning waves, cold and with foresight. Half a minute."
	@$(ENV) $(LONG) each_morning

.PHONY: tables
tables: build ## Tuned policies on twelve scenarios, and ours without its parts: docs/reference/TABLES.md; half an hour or more
	@echo "tables: plays policies on twelve scenarios, and writes docs/reference/TABLES.md. Half an hour or more."
	@$(ENV) python3 scenarios/tables.py $(REBOUND)

.PHONY: deadlines
deadlines: build ## All policies with five deadlines on three scenarios, with caps and without: docs/reference/TABLES.md; about ten minutes
	@echo "deadlines: plays all policies with five deadlines, and writes docs/reference/TABLES.md. About ten minutes."
	@$(ENV) python3 scenarios/deadlines.py $(REBOUND)

.PHONY: queue
queue: test-build ## A hundred thousand messages of a queue, some twice and out of order, the leader killed midway; the same through moto; a quarter of an hour
	@echo "queue: a hundred thousand messages of photos; a minute, and a quarter of an hour through moto."
	@$(ENV) $(LONG) a_hundred_thousand_messages

.PHONY: mutants
mutants: rust ## SAMPLE=300 small changes of the core (PARTS=4 PART=1: a quarter), or those of DIFF=main: do the tests notice? Many hours; can be stopped
	@echo "mutants: changes rebound-core a little, one change at a time, and runs its tests and the simulator's on each."
	@echo "         One to ten minutes for each of $(if $(DIFF),the lines that differ from $(DIFF),$(SAMPLE)); what was found so far is told when it is stopped."
	@$(ENV) SAMPLE=$(SAMPLE) DIFF=$(DIFF) PARTS=$(PARTS) PART=$(PART) bash tests/mutants.sh

CAMPAIGNS := kill-leader kill-any power-cut partitions pauses disk-full clock overload soak

.PHONY: campaigns
campaigns: ## Every campaign of faults but upgrade in full size, one after another, see docs/reference/CAMPAIGNS.md; about 4 hours
	@echo "campaigns: $(CAMPAIGNS). About 4 hours; make test and make test-long have short forms."
	@for campaign in $(CAMPAIGNS); do $(MAKE) $$campaign || exit 1; done

.PHONY: kill-leader
kill-leader: build ## kill -9 of the leader under load, KILLS=100 times; about 5 minutes
	@echo "kill-leader: the leader is killed $(KILLS) times under 200 jobs a second. About 3 seconds a kill."
	@$(ENV) $(REBOUND) bench failover --kills $(KILLS) --judge-gaps $(CAMPAIGN_FLAGS)

.PHONY: kill-any
kill-any: build ## kill -9 of any server, drawn by SEED=1, KILLS=100 times; about 5 minutes
	@echo "kill-any: any server is killed, $(KILLS) times under 200 jobs a second. About 3 seconds a kill."
	@$(ENV) $(REBOUND) bench failover --kills $(KILLS) --victim any --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: power-cut
power-cut: build tools ## Servers go on from disks without their last writes: IMAGES=200 of one, IMAGES_ALL=50 of all; as root
	@echo "power-cut: $(IMAGES) losses of power of one server, $(IMAGES_ALL) of all three. About an hour with the default numbers. Needs root."
	@$(ENV) $(REBOUND) campaign power-cut --images $(IMAGES) --all $(IMAGES_ALL) --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: partitions
partitions: build tools ## The network breaks in 7 ways, SECONDS_EACH=300 each; as root, with iptables
	@echo "partitions: 7 breaks of the network of $(SECONDS_EACH) seconds each. Needs root and iptables."
	@$(ENV) $(REBOUND) campaign network --seconds $(SECONDS_EACH) --rate 20 --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: pauses
pauses: build ## Servers stand still (SIGSTOP) 40 times for 0.1 to 30 s, agents 10 times beyond their lease; about 9 minutes
	@echo "pauses: servers stand still 40 times for 0.1 to 30 seconds, agents 10 times beyond their lease. About 9 minutes."
	@$(ENV) $(REBOUND) campaign pause --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: disk-full
disk-full: build tools ## A server's disk fills up 10 times; as root; about 4 minutes
	@echo "disk-full: a server's disk fills up 10 times. About 4 minutes. Needs root."
	@$(ENV) $(REBOUND) campaign disk-full --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: clock
clock: build tools ## A server's clock jumps by an hour, both ways, leading and following; with faketime; about 5 minutes
	@echo "clock: one server's clock jumps four times, a minute each. About 5 minutes. Needs libfaketime."
	@$(ENV) $(REBOUND) campaign clock --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: overload
overload: build ## Ten times what the cluster can do, OVERLOAD_SECONDS=300, with grocery81 on a photo of PHOTOS=DIR; as root; 8 minutes
	@echo "overload: ten times the peak for $(OVERLOAD_SECONDS) seconds. About 3 minutes more. Needs root and two cores."
	@$(ENV) $(REBOUND) campaign overload --seconds $(OVERLOAD_SECONDS) --recogniser grocery81 \
		--photo "$$(ls $(PHOTOS)/*.jpg | head -1)" $(CAMPAIGN_FLAGS)

.PHONY: soak
soak: build ## MINUTES=120 of steady load: memory, open files, disks, digests
	@echo "soak: $(MINUTES) minutes of steady load, a look each minute."
	@$(ENV) $(REBOUND) campaign soak --rounds $(MINUTES) --round 55 --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: upgrade
upgrade: setup ## From this build to the one ahead under load, back, up again and finalized; two builds, then 2 minutes
	@echo "upgrade: builds this version and the one ahead of it, then takes a cluster there, back, and there for good."
	@$(ENV) bash tests/upgrade.sh --seed $(SEED) $(CAMPAIGN_FLAGS)

.PHONY: bench
bench: build ## Throughput, latency, a long queue and failover of real processes, see docs/reference/BENCHMARKS.md; 5 to 10 minutes
	@echo "bench: rebound bench throughput, latency, queue and failover, one after another. 5 to 10 minutes."
	@$(ENV) for bench in throughput "throughput --tasks 200000 --tls --result-bytes 8192 --like-shelf" \
		"throughput --command" latency queue failover; do \
		echo; echo "rebound bench $$bench"; $(REBOUND) bench $$bench || exit 1; \
	done

.PHONY: bench-agent
bench-agent: build ## One agent beside plain Python on the photos of PHOTOS=DIR, 5 interleaved runs; about 2 minutes
	@echo "bench-agent: one agent with grocery81 beside plain Python onnxruntime, same photos, same threads. 2 minutes."
	@bash deploy/setup.sh python
	@$(ENV) python3 tests/reference/bench_agent.py --rebound $(REBOUND) --photos $(PHOTOS)

.PHONY: bench-shelf
bench-shelf: setup ## shelf-text beside rapidocr-onnxruntime on 24 rendered shelves, and what each stage takes; about 5 minutes
	@echo "bench-shelf: processor time of shelf-text and rapidocr-onnxruntime on the same rendered shelves. About 5 minutes."
	@$(ENV) set -e; python=$$(bash deploy/setup.sh python --ocr | tail -n 1); \
	cargo build $(SHIP) $(DEMO) --bins --example shelf_text; \
	built="$${CARGO_TARGET_DIR:-target}/release"; shelves=$$(mktemp -d); trap 'rm -rf -- "$$shelves"' EXIT; \
	$(REBOUND) photos render --out "$$shelves" --count 24 --seed $(SEED) --quiet; \
	"$$built/examples/shelf_text" agent/recognisers/shelf-text "$$shelves"; \
	"$$python" tests/reference/bench_shelf_text.py "$$shelves" --agent "$$built/rebound-agent" --out "$$shelves/words"; \
	for name in agent rapidocr; do \
		echo; echo "words that $$name found:"; $(REBOUND) photos score "$$shelves/words/$$name.jsonl" --truth "$$shelves"; \
	done

.PHONY: bench-gallery
bench-gallery: setup ## The time of each stage of shelf, and its memory, with 200, 2 000 and 20 000 pictures; about 3 minutes
	@echo "bench-gallery: shelf on the photos of SHELF_PHOTOS, with three sizes of gallery. About 3 minutes."
	@$(ENV) set -e; cargo build $(SHIP) $(DEMO) --bins --example shelf; \
	for count in 200 2000 20000; do \
		"$${CARGO_TARGET_DIR:-target}/release/examples/shelf" agent/recognisers/shelf $(SHELF_PHOTOS) $(SHELF_PICTURES) $$count >/dev/null; \
	done

.PHONY: train
train: setup ## Trains the three models of shelf with SEED=1, and puts them in place; an hour on two cores; can be stopped and continued
	@echo "train: the price reader, the finder and the describer, on two cores. About an hour. After a stop, make train goes on."
	@$(ENV) set -e; python="$(TRAIN_PYTHON)"; [ -n "$$python" ] || python=$$(set -o pipefail; bash deploy/setup.sh train | tail -n 1); \
	out="$${CARGO_TARGET_DIR:-target}/train-$(SEED)"; \
	if [ ! -f "$$out/rendered/truth.json" ]; then \
		cargo build $(CARGO_FLAGS) $(DEMO) --bins; \
		$(REBOUND) photos render --visit --out "$$out/rendered" --count 26 --seed 900000 --quiet; \
	fi; \
	export DATA="$(DATA)" RENDERED="$$out/rendered" MALLOC_MMAP_THRESHOLD_=4000000000 MALLOC_TRIM_THRESHOLD_=4000000000; \
	printf '%s\n' "prices --steps $(PRICES_STEPS)" "finder --steps $(FINDER_STEPS)$(if $(FINDER_START), --start $(FINDER_START))" "describer --steps $(DESCRIBER_STEPS)" \
		| xargs -P 2 -L 1 "$$python" agent/train/train.py --seed $(SEED) --out "$$out"; \
	"$$python" agent/train/install.py "$$out"

.PHONY: machine
machine: build ## How fast this machine reads shelves, and what a thousand photos then cost; writes both to the docs; fetches shelf-large; run it alone
	@echo "machine: rebound-agent bench with shelf and shelf-large, then a simulated day at each speed. Nothing else should run."
	@$(ENV) $(REBOUND)-agent fetch shelf-large --recognisers "$${REBOUND_RECOGNISERS:-agent/recognisers}"
	@$(ENV) python3 scenarios/shelf.py $(REBOUND) $(BENCH_SECONDS) $(SHELF_PHOTOS) $(SHELF_PICTURES)

.PHONY: clean-data
clean-data: ## Remove what setup fetched (ONNX Runtime, models, Python); builds stay; a second
	@echo "clean-data: removes the fetched ONNX Runtime, models and Python environment. The next setup fetches them anew."
	@rm -rf -- "$${XDG_CACHE_HOME:-$$HOME/.cache}"/rebound/{onnxruntime,python,recognisers,train} .cache
	@rm -f -- agent/recognisers/{shelf,shelf-text}/{det,rec}.onnx
