"""Generates mappings, documents and requests. It avoids the differences that the manual lists.

It also avoids these faults of OpenSearch 3.5: `rare_terms` gives wrong results below or above other aggregations,
`composite` counts a document twice if two values fall in one interval, and `unsigned_long` mishandles several values.
"""

import random
from collections.abc import Callable, Iterator
from typing import Any

Json = dict[str, Any]
Request = tuple[str, str, Any]

WORDS = ["sea", "sand", "salt", "wind", "wave", "kelp", "reef", "tide"]
TAGS = ["blue", "green", "grey", "red"]
NUMERIC = ["long", "integer", "double", "date", "date_nanos"]
SCALAR = [*NUMERIC, "keyword", "boolean", "ip"]
TYPES = [*SCALAR, "text", "geo_point", "unsigned_long", "integer_range", "date_range", "ip_range"]
SINGLE_VALUED = ["integer", "date", "unsigned_long"]
# The nested paths inside each level.
LEVELS = {"": ["a"], "a": ["a.b"], "a.b": []}
TEXTS = [
    "The PowerShot-500's Wi-Fi, SD500 o'Neil's",
    "dish washer and the dish rack",
    "東京都の天気 ｶﾀｶﾅ ＡＢＣ 한국어 中",
    "Köln Koeln Straße quelle Bauer räksmörgås",
    "pizza 🍕 tonight 👍🏽 ١٢٣ a,b;c",
    "mail a.b@example.org or https://example.org/x?y=1 now",
]


class Generator:
    """The requests for one index. Each field is named after its type."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.index = f"index-{seed}"
        self.count = 0

    def some(self, **choices: list[Any]) -> Json:
        """Returns a random subset of options."""
        return {name: self.random.choice(values) for name, values in choices.items() if self.random.random() < 0.35}

    def several(self, make: Callable[[], Any], low: int, high: int) -> list[Any]:
        return [make() for _ in range(self.random.randint(low, high))]

    def field(self, path: str, types: list[str]) -> tuple[str, str]:
        kind = self.random.choice(types)
        return f"{path}.{kind}".lstrip("."), kind

    def mapping(self, path: str) -> Json:
        fields: Json = {kind: {"type": kind} for kind in TYPES} | {"id": {"type": "long"}}
        fields["keyword"] |= self.some(null_value=["none"], ignore_above=[4])
        fields["text"] |= self.some(analyzer=["whitespace", "stop"])
        for inner in LEVELS[path]:
            fields[inner[-1]] = {"type": "nested", **self.mapping(inner)}
        return {"properties": fields}

    def value(self, kind: str) -> Any:
        pick, number = self.random.choice, self.random.randint
        if kind.endswith("_range"):
            low, high = sorted(self.several(lambda: self.value(kind.removesuffix("_range")), 2, 2))
            return {"gte": low, "lte": high}
        day = f"2024-0{number(1, 4)}-{number(10, 28)}T{number(10, 23)}:00:00"
        return {
            "long": number(-5, 20),
            "integer": number(0, 9),
            "unsigned_long": pick([1, 7, 2**63 + 2048, 2**64 - 2048]),
            "double": number(0, 40) / 4,
            "date": f"{day}.000Z",
            "date_nanos": f"{day}.000{number(100000, 999999)}Z",
            "keyword": pick(TAGS),
            "boolean": pick([True, False]),
            "ip": f"10.{number(0, 2)}.0.{number(1, 4)}",
            "text": " ".join(self.several(lambda: pick(WORDS), 1, 7)),
            "geo_point": {"lat": number(400, 550) / 10 + 0.03, "lon": number(-50, 150) / 10 + 0.03},
        }[kind]

    def document(self, path: str) -> Json:
        self.count += 1
        document: Json = {"id": self.count}
        for kind in TYPES:
            values = [self.value(kind) for _ in range(self.random.choice([0, 1, 1, 1, 2]))]
            # In `composite`, OpenSearch counts a document again for each repeated value.
            values = [value for place, value in enumerate(values) if value not in values[:place]]
            if values:
                document[kind] = values[0] if len(values) == 1 or kind in SINGLE_VALUED else values
        for inner in LEVELS[path]:
            document[inner[-1]] = [self.document(inner) for _ in range(self.random.randint(0, 3))]
        return document

    def leaf(self, path: str) -> Json:
        pick = self.random.choice
        name, kind = self.field(path, [*TYPES, "text", "text"])
        if self.random.random() < 0.1:
            return {"exists": {"field": name}}
        if kind == "text":
            rule = {"match": {"query": " ".join(self.random.sample(WORDS, 2)), **self.some(max_gaps=[0, 1, 2])}}
            rule["match"] |= self.some(mode=["ordered", "unordered_no_overlap"])
            text = self.value(kind)
            return pick([{"match": {name: text}}, {"match_phrase": {name: text[:9]}}, {"intervals": {name: rule}}])
        if kind == "geo_point":
            box = {"top_left": [pick([-2, 3, 170]), 52], "bottom_right": [pick([5, 12]), 43]}
            near = {"distance": pick(["300km", "400mi"]), name: self.value(kind)}
            return pick([{"geo_distance": near}, {"geo_bounding_box": {name: box}}])
        if kind.endswith("_range"):
            return {"range": {name: self.value(kind) | self.some(relation=["within", "contains", "intersects"])}}
        bounds = {pick(ends): self.value(kind) for ends in [["gt", "gte"], ["lt", "lte"]] if self.random.random() < 0.7}
        exact = pick([self.value(kind), "10.1.0.0/16"]) if kind == "ip" else self.value(kind)
        terms = {"terms": {name: self.several(lambda: self.value(kind), 1, 3)}}
        query: Json = pick([{"term": {name: exact}}, terms, {"range": {name: bounds or {"gte": self.value(kind)}}}])
        return {"constant_score": {"filter": query}} if kind in ("keyword", "boolean") else query

    def function(self, path: str) -> Json:
        name, kind = self.field(path, ["double", "date", "geo_point"])
        scale = {"double": 3, "date": "20d", "geo_point": "500km"}[kind]
        decay = {name: {"origin": self.value(kind), "scale": scale, **self.some(offset=[scale], decay=[0.25])}}
        number = self.field(path, ["integer"])[0]
        factor = {"field": number, "missing": 1, **self.some(factor=[2], modifier=["log1p", "ln2p", "sqrt", "square"])}
        script = f"doc['{number}'].size() == 0 ? 0.5 : Math.sqrt(doc['{number}'].value) + 3 / 2"
        choices: list[Json] = [
            {self.random.choice(["gauss", "exp", "linear"]): decay | self.some(multi_value_mode=["max", "avg", "sum"])},
            {"field_value_factor": factor},
            {"script_score": {"script": script}},
            {"weight": 3},
        ]
        return self.random.choice(choices) | self.some(weight=[0.5, 2], filter=[self.leaf(path)])

    def query(self, path: str, depth: int) -> Json:
        def inner() -> Json:
            return self.query(path, depth - 1)

        kind = self.random.choice(["leaf", "bool", "bool", "nested", "nested", "function_score", "boosting", "dis_max"])
        if depth == 0 or kind == "leaf" or (kind == "nested" and not LEVELS[path]):
            return self.leaf(path)
        body = self.some(boost=[2, 0.5])
        if kind == "bool":
            body |= {self.random.choice(["must", "should", "filter"]): inner(), **self.some(must_not=[inner()])}
            body |= self.some(should=[self.several(inner, 1, 3)])
        elif kind == "nested":
            nested = self.random.choice([level for level in LEVELS if level.startswith(path) and level != path])
            body |= {"path": nested, "query": self.query(nested, depth - 1)}
            body |= self.some(score_mode=["sum", "max", "min", "none"])
        elif kind == "function_score":
            body |= {"query": inner(), "functions": self.several(lambda: self.function(path), 2, 3)}
            body |= self.some(score_mode=["sum", "avg", "first", "max", "min"], max_boost=[2])
            body |= self.some(boost_mode=["replace", "sum", "avg", "max", "min"])
        elif kind == "boosting":
            body |= {"positive": inner(), "negative": inner(), "negative_boost": 0.25}
        else:
            body |= {"queries": self.several(inner, 2, 3), **self.some(tie_breaker=[0.5])}
        return {kind: body}

    def sort(self) -> Json:
        path = self.random.choice(["", "", "a"])
        name, kind = self.field(path, [*SCALAR, "geo_point", "unsigned_long"])
        options = self.some(order=["desc"], mode=["min", "max"])
        if path:
            options["nested"] = {"path": path, **self.some(filter=[self.leaf(path)])}
        if kind == "geo_point":
            return {"_geo_distance": {name: self.value(kind), **options, "order": "asc"}}
        if kind in ("long", "double"):
            options |= self.some(mode=["sum", "avg", "avg" if path else "median"], missing=[3])
        return {name: self.some(missing=["_first"]) | options}

    def search(self) -> Json:
        body: Json = {"query": self.query("", 2), "size": 50, "sort": ["id"], "track_scores": True, "_source": False}
        variant = self.random.randrange(6)
        if variant == 0:
            body |= {"sort": [self.sort(), self.sort(), "id"], "size": 8, "track_scores": False}
        elif variant == 1:
            group = {"name": "group", "sort": [{"id": "desc"}], "size": 2, "_source": False}
            body |= {"collapse": {"field": "integer", **self.some(inner_hits=[group])}, "size": 4}
        elif variant == 2:
            path = self.random.choice(["a", "a.b"])
            wanted = {"sort": [f"{path}.id"], "_source": [f"{path}.id"]}
            body["query"] = {"nested": {"path": path, "query": self.query(path, 1), "inner_hits": wanted}}
        return body

    def metric(self, path: str) -> Json:
        name = self.field(path, ["long", "integer", "double"])[0]
        weighted = {"value": {"field": name}, "weight": {"field": self.field(path, ["integer"])[0]}}
        choices: list[Json] = [
            {self.random.choice(["min", "max", "sum", "avg", "stats"]): {"field": name, **self.some(missing=[2])}},
            {self.random.choice(["value_count", "cardinality"]): {"field": self.field(path, SCALAR)[0]}},
            {"weighted_avg": weighted},
            {self.random.choice(["geo_bounds", "geo_centroid"]): {"field": self.field(path, ["geo_point"])[0]}},
        ]
        return self.random.choice(choices)

    def histogram(self, path: str, types: list[str] = NUMERIC) -> Json:
        name, kind = self.field(path, types)
        if not kind.startswith("date"):
            return {"histogram": {"field": name, "interval": self.random.choice([2, 2.5, 5])}}
        interval = self.random.choice([{"calendar_interval": "month"}, {"fixed_interval": "15d"}])
        options = self.some(time_zone=["+05:30", "Europe/Paris"], offset=["+6h"], format=["yyyy-MM-dd'T'HH:mm"])
        return {"date_histogram": {"field": name, **interval, **options}}

    def pipeline(self) -> Json:
        path = self.random.choice(["_count", "total"])
        options = {"buckets_path": path, **self.some(gap_policy=["insert_zeros"])}
        paths = options | {"buckets_path": {"x": path, "n": "_count"}}
        window = {"window": 2, "script": "MovingFunctions.unweightedAvg(values)", **self.some(shift=[1])}
        choices: list[Json] = [
            {"cumulative_sum": {"buckets_path": path}},
            {"derivative": options},
            {"serial_diff": options},
            {"moving_fn": options | window},
            {"bucket_script": paths | {"script": "params.x * 2 + params.n"}},
            {"bucket_selector": paths | {"script": "params.x > 4 || params.n == 1"}},
            {"bucket_sort": {"sort": [{path: "desc"}, {"_key": "asc"}], "size": 3, **self.some(**{"from": [1]})}},
        ]
        return self.random.choice(choices)

    def composite(self, path: str) -> Json:
        name, kind = self.field(path, ["keyword", "long", "ip", "double"])
        second = self.random.choice([self.histogram(path, ["integer", "date"]), {"terms": {"field": name}}])
        sources = [{"terms": {"field": name}}, second]
        for source in sources:
            next(iter(source.values())).update(self.some(order=["desc"], missing_bucket=[True]))
        body = {"sources": [{"x": sources[0]}, {"y": sources[1]}], "size": 5}
        if self.random.random() < 0.5:
            body = {"sources": [{"x": sources[0]}], "size": 3, "after": {"x": self.value(kind)}}
        return {"composite": body, "aggs": {"inner": self.metric(path)}}

    def buckets(self, path: str) -> Json:
        name, kind = self.field(path, ["keyword", "long", "double", "date", "boolean", "ip"])
        options = self.some(size=[2], order=[{"_key": "desc"}, {"_count": "asc"}], missing=[self.value(kind)])
        filters = {"filters": {"x": self.leaf(path), "y": self.leaf(path)}}
        ranges = {"ranges": [{"to": 3}, {"from": 2, "to": 8}, {"from": 8, "key": "high"}]}
        pair = [{"field": self.field(path, [kind])[0]} for kind in ("keyword", "integer")]
        distances = {"origin": "48,5", "unit": "km", "ranges": [{"to": 300}, {"from": 300}]}
        choices: list[Json] = [
            {"terms": {"field": name, "shard_size": 1000, **options}},
            {"multi_terms": {"terms": pair, "size": 4, "shard_size": 1000}},
            {"filters": filters | self.some(other_bucket=[True])},
            {"adjacency_matrix": filters},
            {"range": {"field": self.field(path, ["long", "double"])[0], **ranges}},
            {"geo_distance": {"field": self.field(path, ["geo_point"])[0], **distances}},
            {"filter": self.leaf(path)},
            {"missing": {"field": name}},
            self.histogram(path),
        ]
        return self.random.choice(choices)

    def aggregation(self, path: str, depth: int) -> Json:
        variant = self.random.randrange(6)
        if depth == 0:
            return self.metric(path)
        if variant == 0 and LEVELS[path]:
            return {"nested": {"path": LEVELS[path][0]}, "aggs": {"inner": self.aggregation(LEVELS[path][0], depth)}}
        if variant == 1 and path:
            return {"reverse_nested": {}, "aggs": {"inner": self.aggregation("", depth - 1)}}
        outer = self.buckets(path)
        # Below `multi_terms`, OpenSearch 3.5 mixes up the sub-aggregations of an `adjacency_matrix`.
        inner = self.metric(path) if "multi_terms" in outer else self.aggregation(path, depth - 1)
        return outer | {"aggs": {"inner": inner}}

    def aggregations(self) -> Json:
        variant = self.random.randrange(7)
        if variant == 2:
            networks = [{"mask": "10.1.0.0/16"}, {"to": "10.0.0.3"}]
            return {
                "rare": {"rare_terms": {"field": "integer", "max_doc_count": 2}},
                "networks": {"ip_range": {"field": "ip", "ranges": networks}, "aggs": {"inner": self.metric("")}},
            }
        if variant == 0:
            return {"outer": self.composite("")}
        if variant == 1:
            total = {"total": {self.random.choice(["sum", "avg"]): {"field": "long"}}}
            summary = self.random.choice(["avg_bucket", "min_bucket", "max_bucket", "sum_bucket", "stats_bucket"])
            return {
                "outer": self.histogram("") | {"aggs": total | {"step": self.pipeline()}},
                "summary": {summary: {"buckets_path": "outer>total"}},
            }
        return {"outer": self.aggregation("", 2)}

    def analysis(self) -> Json:
        flags = ["preserve_original", "catenate_all", "catenate_words", "split_on_case_change", "split_on_numerics"]
        filters: list[Any] = [
            {"type": "word_delimiter", **self.some(**{flag: [True, False] for flag in flags})},
            {"type": "word_delimiter_graph", **self.some(split_on_numerics=[False], generate_number_parts=[False])},
            {"type": "shingle", **self.some(max_shingle_size=[3], output_unigrams=[False], token_separator=[""])},
            {"type": "cjk_bigram", **self.some(output_unigrams=[True], ignored_scripts=[["hangul"]])},
            {"type": "dictionary_decompounder", "word_list": ["wash", "washer", "shot", "night"]},
            {"type": "pattern_replace", "pattern": r"(\w)(\d+)", "replacement": "$2-$1"},
            {"type": "pattern_capture", "patterns": [r"(\p{Lu}\p{Ll}+)"], **self.some(preserve_original=[False])},
            {"type": "truncate", "length": 4},
            {"type": "stemmer", "language": "minimal_english"},
            *["cjk_width", "german_normalization", "scandinavian_folding", "decimal_digit", "apostrophe"],
            *["unique", "uppercase", "fingerprint", "asciifolding"],
        ]
        tokenizers: list[Any] = ["standard", "standard", "whitespace", "uax_url_email"]
        tokenizers += [
            {"type": "pattern", "pattern": r"[,;\s]+"},
            {"type": "char_group", "tokenize_on_chars": [" ", "-"]},
        ]
        step = self.random.choice(filters)
        # Bigrams are made only of the tokens that the standard tokenizer marks.
        tokenizer = "standard" if "cjk_bigram" in str(step) else self.random.choice(tokenizers)
        return {"text": self.random.choice(TEXTS), "tokenizer": tokenizer, "filter": [step]}

    def write(self) -> Request:
        pick, index = self.random.choice, f"/{self.index}-writes"
        key = pick("xyz")
        version = f"version={self.random.randint(1, 9)}&version_type={pick(['external', 'external_gte'])}"
        script = pick(
            [
                "ctx._source.n += params.step",
                "ctx._source.n = ctx._source.n / 2; ctx._source.tags.add('t' + ctx._source.n)",
                "if (ctx._source.n % 2 == 0) { ctx.op = 'none' } else { ctx._source.n++; ctx._source.remove('f') }",
                "ctx._source.f = ctx._source.tags.contains('a') ? ctx._source.n * 0.5 : null",
            ]
        )
        new = {"n": self.random.randint(0, 9), "tags": [pick("ab")]}
        update = {"script": {"source": script, "params": {"step": 3}}, **self.some(upsert=[new])}
        requests: list[Request] = [
            ("PUT", f"{index}/_doc/{key}?{version}", new),
            ("DELETE", f"{index}/_doc/{key}?{version}", None),
            ("POST", f"{index}/_update/{key}?_source=true", update),
            ("GET", f"{index}/_doc/{key}", None),
        ]
        return pick(requests)

    def requests(self) -> Iterator[Request]:
        index = f"/{self.index}"
        alias = {f"{self.index}-alias": {"filter": self.leaf("")}}
        template = {"mappings": self.mapping(""), "aliases": alias}
        yield "PUT", f"/_index_template{index}", {"index_patterns": [self.index], "template": template}
        lines = [line for number in range(25) for line in ({"index": {"_id": str(number)}}, self.document(""))]
        yield "POST", f"{index}/_bulk?refresh=true", lines
        for _ in range(40):
            yield "POST", f"{index}{self.random.choice(['', '', '', '-alias'])}/_search", self.search()
        for _ in range(25):
            yield (
                "POST",
                f"{index}/_search",
                {"size": 0, "aggs": self.aggregations(), **self.some(query=[self.leaf("")])},
            )
        for _ in range(15):
            yield "POST", "/_analyze", self.analysis()
        yield "PUT", f"{index}-writes", None
        for _ in range(20):
            yield self.write()
        yield "POST", f"{index}/_delete_by_query?refresh=true", {"query": self.query("", 2)}
        yield "POST", f"{index}/_search", {"size": 0, "aggs": {"left": {"nested": {"path": "a.b"}}}}
