// Hibernate Search creates and validates its schema, indexes books, and searches them.
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.hibernate.search.engine.backend.types.*;
import org.hibernate.search.engine.search.aggregation.AggregationKey;
import org.hibernate.search.engine.search.predicate.dsl.*;
import org.hibernate.search.mapper.pojo.mapping.definition.annotation.*;
import org.hibernate.search.mapper.pojo.standalone.mapping.SearchMapping;
import org.hibernate.search.mapper.pojo.standalone.session.SearchSession;

public class HibernateBooks {
    public record Review(@KeywordField String by, @GenericField int stars) {}

    @SearchEntity(name = "Book")
    @Indexed(index = "hibernate-books")
    public record Book(
            @DocumentId Integer id,
            @FullTextField(analyzer = "english", highlightable = Highlightable.UNIFIED) String title,
            @KeywordField(aggregable = Aggregable.YES) String shelf,
            @GenericField(sortable = Sortable.YES) LocalDate published,
            @GenericField java.time.Instant added,
            @IndexedEmbedded(structure = ObjectStructure.NESTED) List<Review> reviews) {}

    static Book book(int id, String title, String shelf, int year, Review... reviews) {
        var added = java.time.Instant.ofEpochSecond(id);
        return new Book(id, title, shelf, LocalDate.of(year, 3, 26), added, List.of(reviews));
    }

    static void same(Object found, Object wanted) {
        if (!found.equals(wanted)) throw new AssertionError(found + " is not " + wanted);
    }

    static List<Integer> ids(SearchSession session, Function<SearchPredicateFactory, PredicateFinalStep> where) {
        return session.search(Book.class).select(f -> f.id(Integer.class)).where(where)
                .sort(f -> f.field("published")).fetchHits(10);
    }

    static void search(SearchSession session) {
        same(ids(session, f -> f.match().field("title").matching("voyages")), List.of(2, 1));
        same(ids(session, f -> f.match().field("title").matching("midlemarch").fuzzy(1)), List.of(3));
        same(ids(session, f -> f.simpleQueryString().field("title").matching("voyage + -beagle")), List.of(1));
        same(ids(session, f -> f.range().field("published").atLeast(LocalDate.of(1850, 1, 1))), List.of(3, 1));
        same(ids(session, f -> f.range().field("added").lessThan(java.time.Instant.ofEpochSecond(2))), List.of(1));
        same(ids(session, f -> f.nested("reviews")
                .add(f.match().field("reviews.by").matching("ann"))
                .add(f.match().field("reviews.stars").matching(5))), List.of(2));

        AggregationKey<Map<String, Long>> shelves = AggregationKey.of("shelves");
        var result = session.search(Book.class).select(f -> f.field("published", LocalDate.class))
                .where(f -> f.matchAll()).sort(f -> f.field("published").desc())
                .aggregation(shelves, f -> f.terms().field("shelf", String.class)).fetch(1);
        same(result.hits(), List.of(LocalDate.of(1915, 3, 26)));
        same(result.aggregation(shelves), Map.of("novels", 2L, "science", 1L));

        var marked = session.search(Book.class).select(f -> f.highlight("title"))
                .where(f -> f.match().field("title").matching("beagle")).fetchHits(1);
        same(marked, List.of(List.of("The Voyage of the <em>Beagle</em>")));
        try (var scroll = session.search(Book.class).select(f -> f.id()).where(f -> f.matchAll()).scroll(2)) {
            same(List.of(scroll.next().hits().size(), scroll.next().hits().size()), List.of(2, 1));
        }
    }

    public static void main(String[] arguments) {
        Thread.currentThread().setContextClassLoader(HibernateBooks.class.getClassLoader());
        var builder = SearchMapping.builder(AnnotatedTypeSource.fromClasses(Book.class))
                .property("hibernate.search.mapping.build_missing_discovered_jandex_indexes", false)
                .property("hibernate.search.backend.uris", arguments[0]);
        try (var mapping = builder.build()) {
            var books = mapping.scope(Book.class);
            books.schemaManager().validate();
            books.schemaManager().createOrUpdate();
            try (var session = mapping.createSession()) {
                var plan = session.indexingPlan();
                plan.add(book(1, "The Voyage Out", "novels", 1915, new Review("ann", 1), new Review("bob", 5)));
                plan.add(book(2, "The Voyage of the Beagle", "science", 1839, new Review("ann", 5)));
                plan.add(book(3, "Middlemarch", "novels", 1871));
            }
            books.workspace().refresh();
            try (var session = mapping.createSession()) {
                search(session);

                // A mass indexer starts with these steps.
                books.workspace().purge();
                books.workspace().mergeSegments();
                books.workspace().flush();
                same(ids(session, f -> f.matchAll()), List.of());
            }
            books.schemaManager().dropIfExisting();
        }
    }
}
