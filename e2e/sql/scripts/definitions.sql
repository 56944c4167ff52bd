# The normal form of a definition, as migration tools read it back.
create table p (id int primary key, a int, b int, unique (a, b));
create table t (
  id bigint(20) unsigned not null auto_increment,
  a varchar(20) character set latin1 default 'x''y',
  b varchar(10) collate utf8mb4_bin not null,
  c text, c2 varchar(3) character set utf8mb4, c4 char(3) binary,
  d timestamp(3) default current_timestamp(3) on update current_timestamp(3), e timestamp,
  f decimal(10,2) default 1.5, g bit(3) default 5, h json default (json_array()),
  id2 int default (1+2) comment 'a\nb', i int as (id2+1) stored not null, j int as (id2*2),
  k blob, l varbinary(4) default 'ab', m enum('a','b') default 'b', n int invisible,
  o float default 1.5, q datetime default '2020-01-01', r bool default true, s int(11),
  u int(5) zerofill, v longtext not null, w year, x time(2), y set('p','q') default 'q,p',
  z double precision default -2, pa int, pb int,
  key (b(3) desc), unique key (a), primary key (id), unique (b), key ((lower(b))),
  key kk (s) comment 'x' invisible,
  foreign key (s) references p (id) on delete cascade on update restrict,
  constraint fk2 foreign key (pa, pb) references p (a, b) on delete no action,
  check (s>0), constraint zz check (r in (1,2)) not enforced
) comment 'hi' auto_increment=5 row_format=dynamic;
show create table t;
show full columns from t;
show index from t;
describe p;
show columns from t like 'c%';
show columns from t where `Key` = 'UNI';
select column_name, ordinal_position, column_default, is_nullable, data_type,
  character_maximum_length, character_octet_length, numeric_precision, numeric_scale,
  datetime_precision, collation_name, generation_expression
  from information_schema.columns where table_schema = database() and table_name = 't' order by 2;
select * from information_schema.key_column_usage where table_schema = database()
  order by table_name, constraint_name, ordinal_position;
select * from information_schema.referential_constraints where constraint_schema = database() order by 3;
select c.constraint_name, c.constraint_type, k.check_clause from information_schema.table_constraints c
  left join information_schema.check_constraints k using (constraint_schema, constraint_name)
  where c.table_schema = database() and c.table_name = 't' order by 2, binary c.constraint_name;
select table_name, table_type, engine, table_collation, table_comment, create_options
  from information_schema.tables where table_schema = database() order by 1;
create table u (a varchar(3), b text collate utf8mb4_general_ci, s serial) collate utf8mb4_unicode_ci;
show create table u;
create table copied like t;
select count(*) from information_schema.columns where table_schema = database() and table_name = 'copied';
insert into p values (1, 2, 3), (4, 5, null);
create table selected (k int default 7) select id, a + 1 as x, 'abc' as y from p;
show create table selected;
select * from selected;
create view w (one, two) as select id, a from p where id > 1;
select * from w;
describe w;
create or replace view w as select 1 as x;
create or replace view w as select * from w;
show full tables;
show tables like 's%';
show create database script_definitions;
# Definitions that are refused.
create table p (a int);
create table if not exists p (a int);
show warnings;
create table e (a int, A int);
create table e (a int, key k (a), key k (a));
create table e (a int primary key, b int primary key);
create table e (a int, key (b));
create table e (a text, key (a));
create table e (a json, key (a));
create table e (a int, key (a(2)));
create table e (a varchar(800), unique (a));
create table e (a int auto_increment);
create table e (a varchar(3) auto_increment primary key);
create table e (a int not null default null);
create table e (a int default 'x');
create table e (a text default 'x');
create table e (a datetime default '0000-00-00');
create table e (a int on update current_timestamp);
create table e (a int null primary key);
create table e (a varchar(10000), b varchar(10000));
create table e (a int, foreign key (a) references missing (id));
create table e (a int, foreign key (a) references p (missing));
create table e (a bigint, foreign key (a) references p (id));
create table e (a int, foreign key (a) references p (b));
create table e (a int not null, foreign key (a) references p (id) on delete set null);
create table e (a int, constraint fk2 foreign key (a) references p (id));
create table e (a int, constraint zz check (a > 0));
create table e (a int, b int as (rand()));
create table e (a int) engine = nonsense;
create table e (a int) charset latin1 collate utf8mb4_bin;
create table missing.e (a int);
create table e (select int);
drop table p;
truncate p;
drop table u, missing;
drop view u;
drop table w;
drop table if exists u, missing;
drop table t, p;
show tables;
# The index that a foreign key has made takes the name of the next key on its columns.
CREATE TABLE renamed_parent (id INT PRIMARY KEY);
CREATE TABLE renamed_child (id INT PRIMARY KEY, p INT, CONSTRAINT fk_first FOREIGN KEY (p) REFERENCES renamed_parent (id));
ALTER TABLE renamed_child DROP FOREIGN KEY fk_first;
ALTER TABLE renamed_child ADD CONSTRAINT fk_second FOREIGN KEY (p) REFERENCES renamed_parent (id);
ALTER TABLE renamed_child DROP FOREIGN KEY fk_second;
ALTER TABLE renamed_child DROP INDEX fk_first;
ALTER TABLE renamed_child DROP INDEX fk_second;
ALTER TABLE renamed_child ADD CONSTRAINT fk_third FOREIGN KEY (p) REFERENCES renamed_parent (id);
ALTER TABLE renamed_child RENAME INDEX fk_third TO mine;
ALTER TABLE renamed_child ADD CONSTRAINT fk_fourth FOREIGN KEY (p) REFERENCES renamed_parent (id);
ALTER TABLE renamed_child RENAME INDEX mine TO still_mine;
