// Elasticsearch's Java client refuses a reply that lacks a required member, so each call is a check.

import co.elastic.clients.elasticsearch.ElasticsearchClient;
import co.elastic.clients.elasticsearch._types.ElasticsearchException;
import co.elastic.clients.elasticsearch._types.Level;
import co.elastic.clients.elasticsearch._types.VersionType;
import co.elastic.clients.json.JsonData;
import co.elastic.clients.json.SimpleJsonpMapper;
import co.elastic.clients.transport.rest_client.RestClientTransport;
import java.io.StringReader;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import org.apache.http.HttpHost;
import org.elasticsearch.client.RestClient;

public class TypedClient {
    static final String ALIAS = "typed", FIRST = "typed-000001";
    static final List<Exception> failures = new ArrayList<>();

    static StringReader json(String text) {
        return new StringReader(text.replace('\'', '"'));
    }

    /** Records a call that throws or returns false, so that one run shows all of them. */
    static void check(Callable<Object> call) {
        try {
            if (Boolean.FALSE.equals(call.call())) throw new IllegalStateException("a wrong result");
        } catch (Exception failure) {
            failures.add(failure);
        }
    }

    static void create(ElasticsearchClient client) {
        check(() -> client.ilm().putLifecycle(it -> it.name(ALIAS).withJson(json(
            "{'policy': {'phases': {'delete': {'min_age': '9d', 'actions': {'delete': {}}}}}}"))));
        check(() -> client.indices().putIndexTemplate(it -> it.name(ALIAS).withJson(json("""
            {'index_patterns': ['typed-*'], 'template': {'mappings': {'properties': {
                'n': {'type': 'long'}, 'tag': {'type': 'keyword'}, 'at': {'type': 'date'}}}}}"""))));
        check(() -> client.indices().create(it -> it.index(FIRST).aliases(ALIAS, alias -> alias.isWriteIndex(true))));
    }

    static void write(ElasticsearchClient client) {
        var document = JsonData.from(json("{'n': 1, 'tag': 'a', 'at': '2024-01-01', 'text': 'red fox'}"));
        check(() -> client.index(
            it -> it.index(ALIAS).id("1").version(7L).versionType(VersionType.External).document(document)).version() == 7);
        check(() -> client.bulk(it -> it.index(ALIAS)
            .operations(item -> item.index(own -> own.id("2").document(document)))
            .operations(item -> item.create(own -> own.id("2").document(document)))).errors());
        check(() -> client.update(it -> it.index(ALIAS).id("2").doc(document), JsonData.class));
        check(() -> client.get(it -> it.index(ALIAS).id("1"), JsonData.class).found());
        check(() -> client.mget(it -> it.index(ALIAS).ids("1", "9"), JsonData.class));
        check(() -> client.updateByQuery(it -> it.index(ALIAS)).updated() == 2);
    }

    static void search(ElasticsearchClient client) {
        check(() -> client.search(it -> it.index(ALIAS).withJson(json("""
            {'query': {'match': {'text': 'fox'}}, 'sort': ['n'], 'highlight': {'fields': {'text': {}}}, 'aggs': {
                'a': {'terms': {'field': 'tag'}, 'aggs': {'top': {'top_hits': {}}}}, 'b': {'extended_stats': {'field': 'n'}},
                'c': {'date_histogram': {'field': 'at', 'calendar_interval': 'day'}}, 'd': {'percentiles': {'field': 'n'}},
                'e': {'composite': {'sources': [{'n': {'terms': {'field': 'n'}}}]}}, 'f': {'cardinality': {'field': 'n'}}}}""")),
            JsonData.class).hits().hits().size() == 2);
        check(() -> client.count(it -> it.index(ALIAS)).count() == 2);
        check(() -> client.msearch(it -> it.searches(one -> one.header(own -> own.index(ALIAS)).body(own -> own)), JsonData.class));
        check(() -> {
            var id = client.search(it -> it.index(ALIAS).scroll(time -> time.time("1m")), JsonData.class).scrollId();
            client.scroll(it -> it.scrollId(id).scroll(time -> time.time("1m")), JsonData.class);
            return client.clearScroll(it -> it.scrollId(id));
        });
        check(() -> {
            var id = client.openPointInTime(it -> it.index(ALIAS).keepAlive(time -> time.time("1m"))).id();
            return client.closePointInTime(it -> it.id(id));
        });
        check(() -> {
            try {
                return client.count(it -> it.index("typed-none")) == null;
            } catch (ElasticsearchException error) {
                return error.status() == 404;
            }
        });
    }

    static void describe(ElasticsearchClient client) {
        check(() -> client.info());
        check(() -> client.cluster().health(it -> it.index(ALIAS).level(Level.Indices)));
        check(() -> client.cluster().getSettings());
        check(() -> client.nodes().info());
        check(() -> client.cat().indices());
        check(() -> client.fieldCaps(it -> it.index(ALIAS).fields("*")));
        check(() -> client.ilm().getLifecycle(it -> it.name(ALIAS)));
        check(() -> client.indices().get(it -> it.index(ALIAS)));
        check(() -> client.indices().getAlias(it -> it.name(ALIAS)));
        check(() -> client.indices().getIndexTemplate(it -> it.name(ALIAS)));
        check(() -> client.indices().analyze(it -> it.text("red fox")));
        check(() -> client.indices().refresh(it -> it.index(ALIAS)));
        check(() -> client.indices().stats(it -> it.index(ALIAS)).all().primaries().docs().count() == 2);
    }

    static void remove(ElasticsearchClient client) {
        check(() -> client.delete(it -> it.index(ALIAS).id("1")));
        check(() -> client.indices().rollover(it -> it.alias(ALIAS).conditions(own -> own.maxDocs(1L))).rolledOver());
        check(() -> client.deleteByQuery(it -> it.index(ALIAS).query(query -> query.matchAll(all -> all))).deleted() == 1);
        check(() -> client.indices().delete(it -> it.index(FIRST, "typed-000002")));
        check(() -> client.indices().deleteIndexTemplate(it -> it.name(ALIAS)));
        check(() -> client.ilm().deleteLifecycle(it -> it.name(ALIAS)));
    }

    public static void main(String[] arguments) throws Exception {
        try (var http = RestClient.builder(HttpHost.create(arguments[0])).build()) {
            var client = new ElasticsearchClient(new RestClientTransport(http, new SimpleJsonpMapper()));
            create(client);
            write(client);
            search(client);
            describe(client);
            remove(client);
        }
        failures.forEach(Exception::printStackTrace);
        System.exit(failures.size());
    }
}
