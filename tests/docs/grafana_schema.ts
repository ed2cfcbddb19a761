// Puts the types of @grafana/schema together for whole panels. test_dashboards.py appends a check for each panel.
import type * as schema from "@grafana/schema";
import type * as stat from "@grafana/schema/dist/esm/raw/composable/stat/panelcfg/x/StatPanelCfg_types.gen";
import type * as timeline from "@grafana/schema/dist/esm/raw/composable/statetimeline/panelcfg/x/StateTimelinePanelCfg_types.gen";
import type * as table from "@grafana/schema/dist/esm/raw/composable/table/panelcfg/x/TablePanelCfg_types.gen";
import type * as graph from "@grafana/schema/dist/esm/raw/composable/timeseries/panelcfg/x/TimeSeriesPanelCfg_types.gen";

// JSON has the values of enums, which TypeScript does not accept in place of their members.
type Json<T> = T extends string ? `${T}` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;

type Panel<Options, Custom> = Omit<schema.Panel, "options" | "fieldConfig"> & {
  options: Options;
  fieldConfig: schema.FieldConfigSource<Custom>;
};

type Board = schema.Dashboard;
type Panels = {
  row: schema.RowPanel;
  stat: Panel<stat.Options, never>;
  "state-timeline": Panel<timeline.Options, timeline.FieldConfig>;
  table: Panel<table.Options, table.FieldConfig>;
  timeseries: Panel<graph.Options, graph.FieldConfig>;
};

declare function check<T>(value: Json<T>): void;
