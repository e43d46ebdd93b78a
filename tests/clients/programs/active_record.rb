# Active Record migrates twice, queries, dumps its schema and rolls back. Takes the URL of an empty database.
require "active_record"
require "stringio"

def check(wanted, found)
  raise "wanted #{wanted.inspect}, found #{found.inspect}" unless wanted == found
end

def refused(error)
  yield
  raise "#{error} was not raised"
rescue error
  nil
end

ActiveRecord::Base.establish_connection(ARGV[0])
ActiveRecord::Migration.verbose = false

class CreateLibrary < ActiveRecord::Migration[6.1]
  def change
    enable_extension "pgcrypto"
    create_table :authors, id: :integer, comment: "People who write" do |t|
      t.string :name, null: false, limit: 40
      t.string :email, index: { unique: true }
      t.boolean :active, default: true
      t.timestamps
    end
    create_table :books do |t|
      t.references :author, type: :integer, null: false, foreign_key: true
      t.string :title, comment: "As on the cover"
      t.decimal :price, precision: 8, scale: 2, default: 0
      t.jsonb :facts, default: {}
      t.string :tags, array: true, default: []
      t.integer :lock_version, default: 0, null: false
      t.date :published_on
    end
    create_table :reviews, id: :uuid do |t|
      t.references :book, foreign_key: { on_delete: :cascade }
      t.text :stars
    end
  end
end

class GrowLibrary < ActiveRecord::Migration[6.1]
  def up
    change_column :authors, :id, :bigint
    change_table :books, bulk: true do |t|
      t.change :author_id, :bigint, null: false
      t.change :title, :text, default: "untitled", null: false
      t.integer :pages, default: 100
      t.remove :published_on
    end
    change_column :reviews, :stars, :integer, using: "stars::integer"
    rename_column :authors, :name, :full_name
    add_index :books, "lower(title)", name: "books_by_title", where: "pages > 0"
    add_check_constraint :books, "price >= 0", name: "price_is_positive", validate: false
    validate_check_constraint :books, name: "price_is_positive"
    remove_foreign_key :books, :authors
    add_foreign_key :books, :authors, on_delete: :cascade, validate: false
    validate_foreign_key :books, :authors
    rename_table :reviews, :ratings
  end

  def down
    rename_table :ratings, :reviews
    remove_check_constraint :books, name: "price_is_positive"
    remove_index :books, name: "books_by_title"
    rename_column :authors, :full_name, :name
  end
end

def migrate(direction, version)
  migrations = [CreateLibrary.new("CreateLibrary", 1), GrowLibrary.new("GrowLibrary", 2)]
  ActiveRecord::Migrator.new(direction, migrations, ActiveRecord::SchemaMigration, version).migrate
  ActiveRecord::Base.connection.schema_cache.clear!
  ActiveRecord::Base.descendants.each(&:reset_column_information)
end

class Author < ActiveRecord::Base
  has_many :books
  validates :email, uniqueness: { case_sensitive: false }
end

class Book < ActiveRecord::Base
  belongs_to :author
  has_many :ratings
end

class Review < ActiveRecord::Base; end
class Rating < ActiveRecord::Base; end

migrate(:up, 1)
ann = Author.create!(name: "Ann", email: "ann@example.com")
check false, Author.new(name: "Other", email: "ANN@example.com").valid?
book = ann.books.create!(title: "Tides", price: 12.5, facts: { "isbn" => "1" }, tags: %w[sea moon])
Review.create!(book_id: book.id, stars: "4")
refused(ActiveRecord::InvalidForeignKey) { ann.delete }

migrate(:up, 2)
far = Author.create!(id: 2**40, full_name: "Bo", email: "bo@example.com")
far.books.create!(price: 3)
check [["Ann", "Tides", 100], ["Bo", "untitled", 100]],
      Book.joins(:author).order(:id).pluck("authors.full_name", :title, :pages)
check [4], Book.includes(:ratings).find(book.id).ratings.map(&:stars)
check 1, Book.where("facts @> ?", { isbn: "1" }.to_json).where("? = ANY (tags)", "sea").count
check({ 1 => 12.5, 2**40 => 3 }, Book.group(:author_id).sum(:price))
refused(ActiveRecord::StatementInvalid) { far.books.create!(price: -1) }
stale = Book.find(book.id)
Book.find(book.id).with_lock { Book.find(book.id).update!(pages: 7) }
refused(ActiveRecord::StaleObjectError) { stale.update!(pages: 8) }
Book.upsert_all([{ id: book.id, author_id: 1, title: "Tides II" }])
check "Tides II", Book.find(book.id).title
Book.transaction do
  Book.transaction(requires_new: true) { Book.delete_all && raise(ActiveRecord::Rollback) }
end
check [1, 1], Book.in_batches(of: 1).map(&:count)
ActiveRecord::Base.connection.reset_pk_sequence!("books")
ActiveRecord::Base.connection.disable_referential_integrity { Rating.delete_all }
far.delete
check 1, Book.count

puts ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string
migrate(:down, 0)
check %w[ar_internal_metadata schema_migrations], ActiveRecord::Base.connection.tables.sort
